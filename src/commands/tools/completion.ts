import { writeStdout } from '../process/output.ts';
import { defineCommand } from '../cli/spec.ts';

/**
 * The completion scripts call `PROGRAM __complete WORD...`, where the last word is to be completed.
 * The answer has lines `value<TAB>description`.
 */
const scripts: Readonly<Record<string, (program: string, fn: string) => string>> = {
  bash: (program, fn) => `# bash completion for ${program}
_${fn}() {
  local line="\${COMP_LINE:0:\${COMP_POINT:-\${#COMP_LINE}}}" typed=() word='' begun='' quote='' cut=0 opened=0
  local ask rest value reply char i
  COMPREPLY=()
  # Split the line and remove its quotes. Bash replaces only what follows an open quote, or the last = or :.
  for ((i = 0; i < \${#line}; i++)); do
    char="\${line:i:1}"
    case "$quote$char" in
      [[:blank:]]) [ -n "$begun" ] && typed+=("$word"); word='' begun='' cut=0; continue ;;
      \\\\) i=$((i + 1)); word+="\${line:i:1}" ;;
      \\"\\\\) case "\${line:i+1:1}" in [\\\\\\"\\$\\\`] | '') i=$((i + 1)) ;; esac; word+="\${line:i:1}" ;;
      \\" | \\') quote="$char" opened=\${#word} ;;
      \\"\\" | \\'\\') quote='' ;;
      [=:]) word+="$char"; [[ "\${COMP_WORDBREAKS-=:}" == *"$char"* ]] && cut=\${#word} ;;
      @) [[ "\${COMP_WORDBREAKS-}" == *@* ]] && cut=\${#word}; word+=@ ;;
      *) word+="$char" ;;
    esac
    begun=1
  done
  typed+=("$word")
  [ -n "$quote" ] && cut=$opened
  # An alias is only known to \`eval\`, with the flags that stand in it.
  if [ "$(type -t -- "\${typed[0]}")" = alias ]; then ask="\${typed[0]}"; else printf -v ask %q "\${typed[0]}"; fi
  printf -v rest ' %q' "\${typed[@]:1}"
  while IFS= read -r line; do
    value="\${line%%$'\\t'*}"
    [ "$value" = ":files" ] && { compopt -o default 2>/dev/null; continue; }
    [[ "$value" == "$word"* ]] || continue
    reply=''
    for ((i = cut; i < \${#value}; i++)); do
      char="\${value:i:1}"
      case "$quote$char" in
        \\'\\' | \\"\\!) reply+="$quote\\\\$char$quote" ;;
        [][\\ \\\\\\"\\'\\$\\\`\\!\\#\\&\\(\\)\\*\\;\\<\\>\\?\\^\\{\\|\\}\\~] | \\"[\\\\\\"\\$\\\`]) reply+="\\\\$char" ;;
        *) reply+="$char" ;;
      esac
    done
    COMPREPLY+=("$reply")
  done < <(eval "$ask __complete$rest" 2>/dev/null)
  [ "\${#COMPREPLY[@]}" -eq 1 ] || return 0
  case "\${COMPREPLY[0]}" in *=|*/) compopt -o nospace 2>/dev/null ;; esac
  # Bash takes a quote at either end of the reply for the word's own.
  [[ -n "$quote" && "\${COMPREPLY[0]}" == *"$quote" ]] && COMPREPLY[0]+="$quote"
  [[ -n "$quote" && "\${COMPREPLY[0]}" == "$quote"* ]] && COMPREPLY[0]="$quote\${COMPREPLY[0]}"
  return 0
}
complete -F _${fn} ${program}
`,
  zsh: (program, fn) => `#compdef ${program}
# zsh completion for ${program}
_${fn}() {
  local line value about item current="\${compstate[quote]}$PREFIX\${compstate[quote][-1]}"
  local -a whole partial ask
  ask=("\${words[1]}")
  (( \${+aliases[\${words[1]}]} )) && ask=("\${(@Q)\${(z)aliases[\${words[1]}]}}")
  for line in "\${(@f)$("\${ask[@]}" __complete "\${(@Q)words[2,CURRENT-1]}" "\${(Q)current}" 2>/dev/null)}"; do
    value="\${line%%$'\\t'*}"
    about="\${line#*$'\\t'}"
    item="\${\${value//\\\\/\\\\\\\\}//:/\\\\:}\${about:+:$about}"
    case "$value" in
      :files) _files ;;
      *[/=]) partial+=("$item") ;;
      ?*) whole+=("$item") ;;
    esac
  done
  (( \${#whole} + \${#partial} )) && _describe '${program}' whole -- partial -S ''
}
compdef _${fn} ${program}
# The first time, zsh loads this file in order to complete something.
if [ "\${funcstack[1]}" = "_${fn}" ]; then _${fn} "$@"; fi
`,
  fish: (program, fn) => `# fish completion for ${program}
function __${fn}_complete
  set -l current (commandline -ct | string unescape)
  set -l words (commandline -opc) "$current"
  for line in ($words[1] __complete $words[2..-1] 2>/dev/null)
    if string match -q ':files*' -- $line
      __fish_complete_path (commandline -ct)
    else
      printf '%s\\n' $line
    end
  end
end
complete -c ${program} -f -a '(__${fn}_complete)'
`,
  powershell: (program) => `# PowerShell completion for ${program}
Register-ArgumentCompleter -Native -CommandName '${program}' -ScriptBlock {
  param($wordToComplete, $commandAst, $cursorPosition)
  $words = @($commandAst.CommandElements | Select-Object -Skip 1 | ForEach-Object { if ($_.Value -is [string]) { $_.Value } else { $_.ToString() } })
  if ($wordToComplete -eq '') { $words += '' }
  & '${program}' __complete @words 2>$null | ForEach-Object {
    $parts = $_ -split "\`t", 2
    if ($parts[0] -ne ':files') {
      $about = if ($parts.Length -gt 1 -and $parts[1] -ne '') { $parts[1] } else { $parts[0] }
      $text = if ($parts[0] -match '[^\\w/.:=-]') { "'" + ($parts[0] -replace "['\\u2018-\\u201b]", '$0$0') + "'" } else { $parts[0] }
      [System.Management.Automation.CompletionResult]::new($text, $parts[0], 'ParameterValue', $about)
    }
  }
}
`,
};

export const completionCommand = defineCommand({
  name: 'completion',
  args: 'bash|zsh|fish|powershell',
  group: 'Utility commands',
  summary: 'Print a shell completion script',
  about: [
    "Prints a shell script that completes commands and flags, and the cluster's keys, members, users, roles and leases.",
    'Bash: `source <(tsetcd completion bash)`. Zsh: `tsetcd completion zsh > "${fpath[1]}/_tsetcd"`. Fish: `tsetcd completion fish | source`. PowerShell: `tsetcd completion powershell | Out-String | Invoke-Expression`.',
  ],
  examples: [
    { command: 'completion bash', about: 'the script for bash' },
    { command: 'completion zsh', about: 'the script for zsh' },
  ],
  argCount: 1,
  validArgs: ['bash', 'zsh', 'fish', 'powershell'],
  complete: [['bash', 'zsh', 'fish', 'powershell']],
  run(inv) {
    const program = inv.programName.split(' ')[0] ?? inv.programName;
    const script = scripts[inv.args[0] ?? ''];
    if (script !== undefined) writeStdout(script(program, program.replace(/[^A-Za-z0-9_]/g, '_')));
  },
});

export const completeWordCommand = defineCommand({
  name: '__complete',
  summary: 'Print completions (used by the completion scripts)',
  hidden: true,
  rawArgs: true,
  async run(inv) {
    const { findCompletions } = await import('./completion-candidates.ts');
    const list = await findCompletions(inv.program, inv.args);
    // A shell prints control characters and invalid UTF-8 unescaped.
    const printable = list.filter(({ value, about }) => !/[\p{Cc}\p{Cs}]/u.test(value + about));
    writeStdout(printable.map((c) => `${c.value}\t${c.about}\n`).join(''));
  },
});
