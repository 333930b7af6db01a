# shellcheck shell=sh
# shellcheck disable=SC2034 # The tests use these variables.
# Repeatable random numbers for the tests that choose faults at random.

# seed_random SEED: sets $SEED, to a new one if the argument is empty.
seed_random() {
	SEED=${1:-$(od -An -N2 -tu2 /dev/urandom | tr -d ' ')}
	STATE=$((SEED + 1))
}

# random LIMIT: sets $random to the seed's next number below LIMIT.
# Source: the MINSTD generator of Park and Miller (1988).
random() {
	STATE=$((STATE * 48271 % 2147483647))
	random=$((STATE / 7 % $1))
}

# pause TENTHS: lets the load run for that many tenths of a second.
pause() {
	sleep "$(($1 / 10)).$(($1 % 10))"
}
