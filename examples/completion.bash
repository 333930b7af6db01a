# shellcheck shell=bash
# Bash completion for huffctl(1) and huffleraft(8). It takes the commands, the
# options and the kinds of their values from the program's --help.

# _huffleraft_offer CURRENT WORD...: offers the words that begin with CURRENT.
# Unlike compgen -W it expands nothing: member names come from other machines.
_huffleraft_offer() {
	local current=$1 word
	shift
	for word; do
		if [[ $word == "$current"* ]]; then
			printf -v word %q "$word"
			COMPREPLY+=("$word")
		fi
	done
}

# _huffleraft_paths KIND: lets readline complete a path, if KIND names one.
_huffleraft_paths() {
	case $1 in
	DIR) compopt -o dirnames ;;
	FILE | PATH | SOURCE) compopt -o default ;;
	esac
}

# Reads the words before the cursor. Sets the caller's variables:
#   help      the program's help
#   kinds     the kind of each option's value, or "-" if it takes none
#   words     the words that are neither options nor their values
#   mount     the value of --mount
#   expected  the kind of the value under the cursor, or "" if it is none
_huffleraft_scan() {
	local pattern='^  (-.|  )[, ] (--[a-z-]+)( ([A-Z]+))?' line word option='' i
	help=$("${1/#\~\//$HOME/}" --help 2>/dev/null)
	while IFS= read -r line; do
		[[ $line =~ $pattern ]] || continue
		kinds[${BASH_REMATCH[2]}]=${BASH_REMATCH[4]:--}
		kinds[${BASH_REMATCH[1]}]=${BASH_REMATCH[4]:--}
	done <<<"$help"
	for ((i = 1; i < COMP_CWORD; i++)); do
		word=${COMP_WORDS[i]}
		if [[ $option && $word == = ]]; then
			continue # Bash splits --option=value into three words.
		elif [[ $option ]]; then
			[[ $option != --mount ]] || mount=$word
			option=
		elif [[ $word == -- ]]; then
			expected=FILE # No options follow.
			return
		elif [[ $word != -* ]]; then
			words+=("$word")
		elif [[ ${kinds[$word]:--} != - ]]; then
			option=$word
		fi
	done
	[[ -z $option ]] || expected=${kinds[$option]}
}

_huffleraft() {
	local help words=() mount='' expected=''
	local -A kinds
	COMPREPLY=()
	_huffleraft_scan "$1"
	if [[ $expected ]]; then
		_huffleraft_paths "$expected"
	elif [[ $2 == -* ]]; then
		_huffleraft_offer "$2" "${!kinds[@]}"
	else
		_huffleraft_paths DIR
	fi
}

# _huffctl_members PROGRAM CURRENT: offers the names of the members.
_huffctl_members() {
	local line name
	while IFS= read -r line; do
		name=${line%% *} # Empty in the indented lines below a row.
		[[ ${name:--} == - ]] || _huffleraft_offer "$2" "$name"
	done < <("${1/#\~\//$HOME/}" member list ${mount:+--mount "$mount"} \
		2>/dev/null | tail -n +2)
}

# _huffctl_command PROGRAM CURRENT SYNOPSIS PLACE: offers what may follow the
# words so far in one command. PLACE has the options that its group accepts.
_huffctl_command() {
	local parts part names=() options=(--help) first='' operand=''
	local synopsis=${3%-- COMMAND*}
	synopsis=${synopsis/--config FILE/--config} # That FILE is no operand.
	read -ra parts <<<"${synopsis//[][]/} $4"
	for part in "${parts[@]}"; do
		case $part in
		--*) options+=("$part") ;;
		SOURCE) first=$part ;;
		RANGE) ;;
		[[:upper:]]*) operand=$part ;; # The last, after any option's value.
		*) names+=("$part") ;;
		esac
	done
	local typed=${#words[@]} n=${#names[@]}
	[[ ${words[*]:0:n} == "${names[*]:0:typed}" ]] || return 0
	if [[ $2 == -* ]]; then
		_huffleraft_offer "$2" "${options[@]}"
	elif ((typed < n)); then
		_huffleraft_offer "$2" "${names[typed]}"
	elif ((typed == n)) && [[ $operand == MEMBER ]]; then
		_huffctl_members "$1" "$2"
	elif ((typed == n)); then
		_huffleraft_paths "${first:-$operand}"
	elif ((typed == n + 1)) && [[ $first ]]; then
		_huffleraft_paths "$operand"
	fi
}

_huffctl() {
	local help words=() mount='' expected='' line place=''
	local -A kinds
	COMPREPLY=()
	_huffleraft_scan "$1"
	if [[ $expected ]]; then
		_huffleraft_paths "$expected"
		return
	fi
	if [[ ${words[0]-} == help ]]; then
		words=("${words[@]:1}")
	fi
	if [[ $2 == -* && ${#words[@]} == 0 ]]; then
		_huffleraft_offer "$2" "${!kinds[@]}"
		return
	fi
	while IFS= read -r line; do
		if [[ $line =~ ^Commands[^-]*(--.*)?: ]]; then
			place=${BASH_REMATCH[1]/ and / }
		elif [[ $line == '  '[[:lower:]]* ]]; then
			line=${line#  }
			_huffctl_command "$1" "$2" "${line%%  *}" "$place"
		fi
	done <<<"$help"
}

complete -F _huffctl huffctl
complete -F _huffleraft huffleraft
