package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools"
)

const completionAbout = `Example:
  source <(quire completion bash)

Usage: quire completion bash|zsh|fish

Prints a shell completion script for quire and the kafka-* links. It completes commands and flags, and the names of
topics, groups, users and profiles. To install it:
  bash  echo 'source <(quire completion bash)' >> ~/.bashrc
  zsh   quire completion zsh > "${fpath[1]}/_quire"
  fish  quire completion fish > ~/.config/fish/conf.d/quire.fish
`

// completionScripts ask the program itself, so that they need not be made anew with each version. Called by the name of a tool, they
// ask the quire that stands in the path. NAMES is where the names of the tools go.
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
	while IFS= read -r word; do
		printf -v word %q "${word#"$kept"}"
		COMPREPLY+=("$word")
	done < <("$quire" completion words -- "${line[@]}" 2>/dev/null)
}
complete -o bashdefault -o default -F _quire quire NAMES
`,
	"zsh": `#compdef quire NAMES
_quire() {
	local quire=${(Q)words[1]}
	local -a found line
	line=("${(@Q)words[2,CURRENT]}")
	case ${quire:t} in kafka-*) line=("${quire:t}" "${line[@]}") quire=quire;; esac
	found=(${(f)"$("$quire" completion words -- "${line[@]}" 2>/dev/null)"})
	if (( $#found )); then compadd -a found; else _files; fi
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
	set -l found (command $quire completion words -- $line 2>/dev/null)
	if set -q found[1]
		printf '%s\n' $found
	else
		__fish_complete_path (commandline -ct)
	end
end
for name in quire NAMES
	complete -c $name -f -a '(__quire_complete)'
end
`,
}

// completionScript is what a shell reads; "" if it is none of those known.
func completionScript(shell string) string {
	var names []string
	for _, c := range Commands() {
		if strings.HasPrefix(c.Name, kafkatools.Prefix) {
			names = append(names, c.Name, c.Name+".sh")
		}
	}
	return strings.ReplaceAll(completionScripts[shell], "NAMES", strings.Join(names, " "))
}

// quireCompletion is `quire completion`.
func quireCompletion(env command.Env, args []string) int {
	if len(args) > 1 && args[0] == "words" && args[1] == "--" { // the scripts' own question
		for _, word := range completions(args[2:]) {
			fmt.Fprintln(env.Stdout, word)
		}
		return command.ExitOK
	}
	c := command.NewParser(env, "quire completion", completionAbout)
	words, ok, code := c.Parse(args)
	if !ok {
		return code
	}
	var script string
	if len(words) == 1 {
		script = completionScript(words[0])
	}
	if script == "" {
		return c.UsageError("expected bash, zsh or fish")
	}
	fmt.Fprint(env.Stdout, script)
	return command.ExitOK
}

// completions are the words that may stand where the last of words does: commands, their words, their options, or names.
// Nil: a file, perhaps.
func completions(words []string) []string {
	if len(words) == 0 {
		return nil
	}
	name, last := strings.TrimSuffix(words[0], ".sh"), words[len(words)-1]
	between := words[1:max(1, len(words)-1)]
	subs, sub, before := wordsOf(name), "", ""
	at := slices.IndexFunc(between, func(w string) bool { return slices.Contains(subs, w) })
	if at >= 0 {
		sub = between[at]
	}
	if len(between) > 0 {
		before = between[len(between)-1]
	}
	var all []string
	switch option, _, joined := strings.Cut(last, "="); {
	case len(words) == 1 || (len(words) == 2 && name == "help"):
		all = command.Names(Commands())
	case joined && strings.HasPrefix(last, "--"):
		for _, value := range namesOf(optionPlaceholders[option], between) {
			all = append(all, option+"="+value)
		}
	case strings.HasPrefix(last, "-"):
		all = optionsOf(name, sub)
	case optionPlaceholders[before] != "":
		all = namesOf(optionPlaceholders[before], between)
	case subs == nil || at >= 0:
		all = namesOf(placeholderOf(name, sub, between[at+1:]), between)
	case !strings.HasPrefix(before, "-"): // behind an option its value stands
		all = subs
	}
	return slices.DeleteFunc(slices.Clone(all), func(w string) bool { return !strings.HasPrefix(w, last) })
}

// optionPlaceholders are the options whose values are names.
var optionPlaceholders = map[string]string{"--topic": "TOPIC", "--group": "GROUP", "-g": "GROUP", "--profile": "PROFILE"}

// valuedOption matches the line of an option that takes a value.
var valuedOption = regexp.MustCompile(`(?m)^ +(?:(-\w), )?(--[\w-]+) \S`)

// placeholderOf reads from the help of one of quire's own commands what its first argument stands for, such as TOPIC.
// It is "" if that cannot follow args.
func placeholderOf(name, sub string, args []string) string {
	c, ok := lookup(name)
	if !ok || strings.HasPrefix(name, kafkatools.Prefix) {
		return ""
	}
	text := helpOf(c, append(strings.Fields(sub), "--help")...)
	usage := regexp.MustCompile(`(?m)^(?:Usage:| {6}) quire ` + regexp.QuoteMeta(strings.TrimSpace(name+" "+sub)) + ` [\[(]?([A-Z]+)(\.\.\.)?`).FindStringSubmatch(text)
	if usage == nil {
		return ""
	}
	valued := map[string]bool{}
	for _, m := range valuedOption.FindAllStringSubmatch(text, -1) {
		valued[m[1]], valued[m[2]] = true, true
	}
	for i := 0; i < len(args); i++ {
		if valued[args[i]] {
			if i++; i == len(args) {
				return ""
			}
		} else if !strings.HasPrefix(args[i], "-") && usage[2] == "" {
			return ""
		}
	}
	return usage[1]
}

// wordsOf are the words of which one follows a command's name.
func wordsOf(name string) []string {
	c, _ := lookup(name) // an unknown command has none
	return append(command.Names(c.Subcommands), c.Words...)
}

// optionsOf reads a command's options from its own help, and from that of the word behind it, where each has its own.
func optionsOf(name, word string) []string {
	c, ok := lookup(name)
	if !ok || name == "completion" {
		return nil
	}
	var options []string
	switch {
	case word != "" && strings.HasPrefix(name, kafkatools.Prefix):
		options = append(optionsIn(c, "--help"), optionsIn(c, word, "--help")...)
	case word != "":
		options = optionsIn(c, word, "--help")
	default:
		options = optionsIn(c, "--help")
	}
	if len(options) == 0 { // kafka-e2e-latency takes a word alone for the old form of its command line
		options = optionsIn(c, "--topic=x", "--help")
	}
	slices.Sort(options)
	return slices.Compact(options)
}

// helpOf is what a command prints, on both streams.
func helpOf(c command.Command, args ...string) string {
	var help strings.Builder
	c.Execute(command.Env{Stdin: strings.NewReader(""), Stdout: &help, Stderr: &help}, "quire", args)
	return help.String()
}

// optionsIn reads the options in what a command prints.
func optionsIn(c command.Command, args ...string) (options []string) {
	for line := range strings.Lines(helpOf(c, args...)) {
		if strings.HasPrefix(line, strings.Repeat(" ", command.HelpColumn)) {
			continue // a description, which may mention options
		}
		for word := range strings.FieldsSeq(line) {
			word = strings.TrimRight(strings.TrimLeft(word, "[("), "],:).")
			if strings.HasPrefix(word, "--") && len(word) > 2 && !strings.ContainsAny(word, "'`\"=<|") && !strings.HasSuffix(word, "-") {
				options = append(options, word)
			}
			if !strings.HasPrefix(word, "-") && word != "*" {
				break // options stand at the begin of a line, what is said of them behind
			}
		}
	}
	return options
}
