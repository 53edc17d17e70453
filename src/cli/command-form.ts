// Declares a command as a table of its arguments and options, from which its action's parameter type is inferred.
import { type Command, Option } from 'commander'
import { type TargetOptions, withTargetOptions } from './target.ts'

/** Stands in place of a default, and makes the option mandatory. */
export const required = Symbol('required')

type Help =
  | string
  | readonly [
      help: string,
      byDefault: string | undefined | typeof required,
      /** The allowed values, or a parser that gets each typed value and the previous one. */
      read?: readonly string[] | ((value: string, former: string | undefined) => string),
    ]

/**
 * Maps a command's arguments and options to their help: `<id>`, `[size]`, `--force`, `-r, --recursive`, `<keys...>`.
 * The action gets each by name: `--valid-for <duration>` as `validFor`, and a variadic argument as `rest`.
 */
export type Form = Readonly<Record<string, Help>>

type Camel<Name extends string> = Name extends `${infer Head}-${infer Rest}`
  ? `${Head}${Capitalize<Camel<Rest>>}`
  : Name

/**
 * The property for a key of a form: `validFor` for `--valid-for <duration>`, `id` for `<id>`, `rest` for `<keys...>`.
 */
type NameIn<Typed> = Typed extends `-${string}, --${infer Flag}`
  ? Camel<Flag>
  : Typed extends `--${infer Flag} ${string}`
    ? Camel<Flag>
    : Typed extends `--${infer Flag}`
      ? Camel<Flag>
      : Typed extends `<${string}...>`
        ? 'rest'
        : Typed extends `<${infer Name}>` | `[${infer Name}]`
          ? Name
          : never

type TextIn<Spec> = Spec extends readonly [string, unknown, readonly (infer Choice)[]] ? Choice : string

/** The type of that property: a list, a text (optional unless it is required or has a default), or a boolean flag. */
type ValueIn<Typed, Spec> = Typed extends `<${string}...>`
  ? readonly string[]
  : Typed extends `--${string} <${string}...>`
    ? readonly TextIn<Spec>[] | undefined
    : Typed extends `<${string}>`
      ? string
      : Typed extends `[${string}]` | `--${string} ${string}`
        ? TextIn<Spec> | (Spec extends readonly [string, string | symbol, ...unknown[]] ? never : undefined)
        : boolean | undefined

type Named<Takes> = { readonly [Each in keyof Takes as NameIn<Each>]: ValueIn<Each, Takes[Each]> }

type MaybeAbsent<Fields> = {
  [Name in keyof Fields]: undefined extends Fields[Name] ? Name : never
}[keyof Fields]

/** The parsed arguments and options of a command with this form. */
export type Typed<Takes> = TargetOptions &
  Omit<Named<Takes>, MaybeAbsent<Named<Takes>>> &
  Partial<Pick<Named<Takes>, MaybeAbsent<Named<Takes>>>>

export interface CommandForm<Takes> {
  readonly about: string
  readonly takes?: Takes
  /** Shown below the help. */
  readonly more?: string
  /** The command needs no running store, so it does not get the shared `--url` and `--json` options. */
  readonly isLocal?: boolean
  /** The command writes nothing, so it may read from a store that is not this project's. */
  readonly onlyReads?: boolean
}

/** Adds a command. Spec action gets both arguments and options by name, in one object. */
export function addCommand<const Takes extends Form = Record<never, never>>(
  parent: Command,
  name: string,
  form: CommandForm<Takes> & { run(syntax: Typed<Takes>): Promise<void> },
): Command {
  const { about, takes, more = '', isLocal = false, onlyReads, run } = form
  const command = parent.command(name).description(about).addHelpText('after', more)
  for (const [syntax, help] of Object.entries<Help>(takes ?? {})) {
    const [text, byDefault, choicesOrParser] = typeof help === 'string' ? [help] : help
    if (!syntax.startsWith('-')) {
      command.argument(syntax, text, byDefault)
      continue
    }
    const option = new Option(syntax, text)
    if (byDefault === required) option.makeOptionMandatory()
    else option.default(byDefault)
    // `--etcd [port]` without its value is 'auto'.
    if (option.optional) option.preset('auto')
    if (typeof choicesOrParser === 'function') option.argParser(choicesOrParser)
    else if (choicesOrParser !== undefined) option.choices(choicesOrParser)
    command.addOption(option)
  }
  if (!isLocal) withTargetOptions(command, onlyReads)
  const names = command.registeredArguments.map((each) => (each.variadic ? 'rest' : each.name()))
  return command.action((...given: unknown[]) => {
    const values = Object.fromEntries(names.map((each, i) => [each, given[i]]))
    return run({ ...(given[names.length] as TargetOptions), ...values } as Typed<Takes>)
  })
}
