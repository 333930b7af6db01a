# shellcheck shell=bash
# Bash completion for huffctl(1) and huffleraft(8). It takes the commands, the
# options and the kinds of their values from the program's help.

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

# _huffleraft_read_help PROGRAM [COMMAND]: sets the caller's variables:
#   help      the help of the program, or of that command
#   kinds     the kind of each option's value, or "-" if it takes none
_huffleraft_read_help() {
	local line
	help=$("${1/#\~\//$HOME/}" "${@:2}" --help 2>/dev/null)
	while IFS= read -r line; do
		[[ $line =~ $_huffleraft_option ]] || continue
		kinds[${BASH_REMATCH[2]}]=${BASH_REMATCH[4]:--}
		kinds[${BASH_REMATCH[1]}]=${BASH_REMATCH[4]:--}
	done <<<"$help"
}
_huffleraft_option='^  (-.|  )[, ] (--[a-z-]+)( ([A-Z]+))?'

# Reads the words before the cursor, by `kinds`. Sets the caller's variables:
#   words     the words that are neither options nor their values
#   mount     the value of --mount
#   expected  the kind of the value under the cursor, or "" if it is none
_huffleraft_scan() {
	local word option='' i
	words=() expected=''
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
	[[ $option != --node ]] || expected=MEMBER
}

_huffleraft() {
	local help words=() mount='' expected=''
	local -A kinds
	COMPREPLY=()
	_huffleraft_read_help "$1"
	_huffleraft_scan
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

# _huffctl_settings CURRENT: offers the settings that the help of config set lists.
_huffctl_settings() {
	local names
	[[ $help =~ Stores\ ([^.]*)\ for\ all ]] || return
	read -d '' -ra names <<<"${BASH_REMATCH[1]/ or /, }"
	_huffleraft_offer "$1" "${names[@]%,}"
}

# _huffctl_deployments CURRENT: offers the directories that this machine deploys.
_huffctl_deployments() {
	local directories
	mapfile -t directories < <(sed -n 's/^DEPLOY_DIR="\(.*\)"$/\1/p' /etc/huffleraft-deploy/*.conf 2>/dev/null)
	_huffleraft_offer "$1" "${directories[@]}"
	compopt -o dirnames # If none matches.
}

# _huffctl_command PROGRAM CURRENT USAGE: offers what may follow the words so far
# in the command with this usage line. Fails if they begin another command.
_huffctl_command() {
	local parts part names=() operands=()
	read -ra parts <<<"${3//[][]/}"
	for part in "${parts[@]}"; do
		case $part in
		--* | WHEN | *...) ;;
		[[:upper:]]*) operands+=("$part") ;;
		*) names+=("$part") ;;
		esac
	done
	local typed=${#words[@]} n=${#names[@]}
	[[ ${words[*]:0:n} == "${names[*]:0:typed}" ]] || return
	if [[ $2 == -* ]]; then
		_huffleraft_offer "$2" --help
	elif ((typed < n)); then
		_huffleraft_offer "$2" "${names[typed]}"
	elif [[ ${operands[typed - n]-} == @(MEMBER|NODE) ]]; then
		_huffctl_members "$1" "$2"
	elif [[ ${names[0]} == config && ${operands[typed - n]-} == NAME ]]; then
		_huffctl_settings "$2"
	elif [[ ${words[*]} == 'deploy remove' ]]; then
		_huffctl_deployments "$2"
	else
		_huffleraft_paths "${operands[typed - n]-}"
	fi
}

_huffctl_scan() {
	_huffleraft_scan
	[[ ${words[0]-} != help ]] || words=("${words[@]:1}")
}

_huffctl() {
	local help words=() mount='' expected='' line is_meant=false
	local -A kinds=([--mount]=DIR) # It may precede the command.
	COMPREPLY=()
	_huffctl_scan
	_huffleraft_read_help "$1" "${words[@]:0:1}"
	_huffctl_scan # Now the command's options are known.
	if [[ $expected == MEMBER ]]; then
		_huffctl_members "$1" "$2"
		return
	elif [[ $expected ]]; then
		_huffleraft_paths "$expected"
		return
	fi
	((${#words[@]} > 0)) || _huffleraft_offer "$2" help ${2:+--help --version}
	while IFS= read -r line; do
		if ((${#words[@]} == 0)); then
			[[ ! $line =~ ^\ \ ([a-z]+) ]] || _huffleraft_offer "$2" "${BASH_REMATCH[1]}"
		elif [[ $line == 'Usage: huffctl '* ]]; then
			is_meant=true
			_huffctl_command "$1" "$2" "${line#Usage: huffctl }" || is_meant=false
		elif "$is_meant" && [[ $2 == -* && $line =~ $_huffleraft_option ]]; then
			_huffleraft_offer "$2" "${BASH_REMATCH[2]}"
		fi
	done <<<"$help"
}

complete -F _huffctl huffctl
complete -F _huffleraft huffleraft
