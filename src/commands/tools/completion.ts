import { writeStdout } from '../process/output.ts';
import { defineCommand } from '../cli/spec.ts';

/**
 * The completion scripts call `PROGRAM __complete WORD...`, where the last word is to be completed.
 * The answer has lines `value<TAB>description`.
 */
const scripts: Readonly<Record<string, (program: string, fn: string) => string>> = {
  bash: (program, fn) => `# bash completion for ${program}
_${fn}() {
  local line value words=() typed=() cut='' ask i n=-1 rest="\$COMP_LINE"
  COMPREPLY=()
  # Bash splits words at = and : too: what no blank parts is put together again.
  for ((i = 0; i <= COMP_CWORD; i++)); do
    case "\$rest" in [[:blank:]]*) n=\$((n + 1)) ;; *) [ "\$n" -lt 0 ] && n=0 ;; esac
    typed[n]="\${typed[n]}\${COMP_WORDS[i]}"
    rest="\${rest#"\${rest%%[![:blank:]]*}"}"
    rest="\${rest#"\${COMP_WORDS[i]}"}"
  done
  local cur="\${typed[n]}"
  # It also puts the answer behind the last of them.
  case "\$cur" in *[=:]*) cut="\${cur%"\${cur##*[=:]}"}" ;; esac
  # An alias is only known to \`eval\`, with the flags that stand in it.
  if [ "$(type -t -- "\${typed[0]}")" = alias ]; then ask="\${typed[0]}"; else printf -v ask %q "\${typed[0]}"; fi
  printf -v rest ' %q' "\${typed[@]:1}"
  while IFS= read -r line; do
    value="\${line%%$'\\t'*}"
    [ "$value" = ":files" ] && { compopt -o default 2>/dev/null; continue; }
    words+=("$value")
  done < <(eval "$ask __complete$rest" 2>/dev/null)
  local IFS=$'\\n'
  for value in "\${words[@]}"; do
    case "$value" in "$cur"*) COMPREPLY+=("$(printf '%q' "\${value#"$cut"}")") ;; esac
  done
  [ "\${#COMPREPLY[@]}" -eq 1 ] && case "\${COMPREPLY[0]}" in *=|*/) compopt -o nospace 2>/dev/null ;; esac
}
complete -F _${fn} ${program}
`,
  zsh: (program, fn) => `#compdef ${program}
# zsh completion for ${program}
_${fn}() {
  local line value about
  local -a found ask
  ask=("\${words[1]}")
  (( \${+aliases[\${words[1]}]} )) && ask=("\${(@Q)\${(z)aliases[\${words[1]}]}}")
  for line in "\${(@f)$("\${ask[@]}" __complete "\${(@)words[2,CURRENT]}" 2>/dev/null)}"; do
    value="\${line%%$'\\t'*}"
    about="\${line#*$'\\t'}"
    if [[ "$value" == ":files" ]]; then
      _files
    elif [[ -n "$value" ]]; then
      found+=("\${value//:/\\\\:}:$about")
    fi
  done
  (( \${#found} )) && _describe '${program}' found
}
compdef _${fn} ${program}
# The first time, zsh loads this file in order to complete something.
if [ "\${funcstack[1]}" = "_${fn}" ]; then _${fn} "$@"; fi
`,
  fish: (program, fn) => `# fish completion for ${program}
function __${fn}_complete
  set -l words (commandline -opc) (commandline -ct)
  for line in ($words[1] __complete $words[2..-1] 2>/dev/null)
    if string match -q ':files*' -- $line
      __fish_complete_path (commandline -ct)
    else
      echo $line
    end
  end
end
complete -c ${program} -f -a '(__${fn}_complete)'
`,
  powershell: (program) => `# PowerShell completion for ${program}
Register-ArgumentCompleter -Native -CommandName '${program}' -ScriptBlock {
  param($wordToComplete, $commandAst, $cursorPosition)
  $words = @($commandAst.CommandElements | Select-Object -Skip 1 | ForEach-Object { $_.ToString() })
  if ($wordToComplete -eq '') { $words += '' }
  & '${program}' __complete @words 2>$null | ForEach-Object {
    $parts = $_ -split "\`t", 2
    if ($parts[0] -ne ':files' -and $parts[0].StartsWith($wordToComplete)) {
      $about = if ($parts.Length -gt 1 -and $parts[1] -ne '') { $parts[1] } else { $parts[0] }
      [System.Management.Automation.CompletionResult]::new($parts[0], $parts[0], 'ParameterValue', $about)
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
    writeStdout(list.map((c) => `${c.value}\t${c.about}\n`).join(''));
  },
});
