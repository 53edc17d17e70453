import type { Command } from 'commander'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { expandHome } from '../../world/home-folder.ts'

/** The kinds of option that may be empty. Elsewhere, as in `--limit ""`, an empty value is a script's mistake. */
const maybeEmpty = ['argv', 'names', 'text', 'url', 'version', 'zone']
const paths = ['file', 'folder']

/** Runs before each command: refuses empty or garbled values with `invalid-argument`, and expands `~` in paths. */
export function checkTypedValues(_program: Command, command: Command): void {
  for (const option of command.options) {
    if (command.getOptionValueSource(option.attributeName()) !== 'cli' || option.isBoolean()) continue
    const kind = /[<[]([a-z]+)/.exec(option.flags)?.[1] ?? ''
    const typed: unknown = command.getOptionValue(option.attributeName())
    command.setOptionValueWithSource(
      option.attributeName(),
      checked(option.long ?? option.flags, kind, typed),
      'cli',
    )
  }
  command.registeredArguments.forEach((argument, i) => {
    // An empty argument may be a value, or a prefix that all keys have.
    command.processedArgs[i] = checked(argument.name(), argument.name(), command.processedArgs[i], true)
  })
}

function checked(
  field: string,
  kind: string,
  typed: unknown,
  isEmptyAllowed = maybeEmpty.includes(kind),
): unknown {
  if (Array.isArray(typed)) return typed.map((each) => checked(field, kind, each, isEmptyAllowed))
  if (typeof typed !== 'string') return typed
  if (typed === '' && !isEmptyAllowed)
    throw invalidArgument(field, typed, 'a value; leave it out to use the default')
  // Text that the terminal sent in another encoding has already lost its characters.
  if (/[\0\uFFFD\p{Surrogate}]/u.test(typed))
    throw invalidArgument(field, typed, 'text in UTF-8; read other bytes from a file or standard input')
  return paths.includes(kind) ? expandHome(typed) : typed
}
