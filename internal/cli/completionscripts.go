package cli

import "strings"

// completionScripts ask the program for the words, so they stay valid after an upgrade. For a kafka-* link they run the quire
// in PATH. NAMES is replaced by the names of Kafka's tools. Decision 0071 says why they are not cobra's scripts.
var completionScripts = map[string]string{
	"bash": `# bash completion of quire
_quire() {
	local quire=$1 line=() i word glue= typed=${COMP_WORDS[COMP_CWORD]//\\/}
	# bash splits words at ":", "=" and "@", as in HOST:PORT. Join them again.
	for ((i = 1; i <= COMP_CWORD; i++)); do
		word=${COMP_WORDS[i]//\\/}
		if ((i > 1)) && [[ $word == [:=@] || $glue ]]; then line[${#line[@]} - 1]+=$word; else line+=("$word"); fi
		if [[ $word == [:=@] ]]; then glue=1; else glue=; fi
	done
	[[ $typed == [:=] ]] && typed=
	local kept=${line[${#line[@]} - 1]%"$typed"}
	case ${1##*/} in kafka-*) quire=quire line=("${1##*/}" "${line[@]}");; esac
	COMPREPLY=()
	local found
	found=$("$quire" completion words --files -- "${line[@]}" 2>/dev/null) || compopt +o bashdefault +o default 2>/dev/null
	[[ $found ]] || return 0
	while IFS= read -r word; do
		printf -v word %q "${word#"$kept"}"
		[[ $word == *{* ]] || word=${word//\\,/,} # a comma is special only within braces
		COMPREPLY+=("$word")
	done <<<"$found"
}
complete -o bashdefault -o default -F _quire quire NAMES
`,
	"zsh": `#compdef quire NAMES
_quire() {
	local quire=${(Q)words[1]}
	local -a found line
	line=("${(@Q)words[2,CURRENT]}")
	case ${quire:t} in kafka-*) line=("${quire:t}" "${line[@]}") quire=quire;; esac
	found=(${(f)"$("$quire" completion words --files -- "${line[@]}" 2>/dev/null)"})
	local files=$(( $? == 0 ))
	if (( $#found )); then compadd -a found; elif (( files )); then _files; fi
}
if [ "$funcstack[1]" = _quire ]; then _quire "$@"; else compdef _quire quire NAMES; fi
`,
	"fish": `# fish completion of quire
function __quire_complete
	set -l quire (commandline -opc)[1]
	set -l line (commandline -opc)[2..-1] (commandline -ct)
	set -l name (string replace -r '.*/' '' -- $quire)
	if string match -q 'kafka-*' -- $name
		set line $name $line
		set quire quire
	end
	set -l found (command $quire completion words --files -- $line 2>/dev/null)
	set -l code $status
	if set -q found[1]
		printf '%s\n' $found
	else if test $code -eq 0
		__fish_complete_path (commandline -ct)
	end
end
for name in quire NAMES
	complete -c $name -f -a '(__quire_complete)'
end
`,
}

func completionScript(shell string) string {
	return strings.ReplaceAll(completionScripts[shell], "NAMES", strings.Join(toolLinks(), " "))
}
