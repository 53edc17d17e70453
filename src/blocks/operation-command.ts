import { type Command, Option } from 'commander'
import { z } from 'zod'
import { storeLimits } from '../core/contracts/store.ts'
import type { Operation } from '../core/block/operation.ts'
import { checkedDocument } from '../core/block/checked-document.ts'
import { kindOf, typedText } from '../server/typed-text.ts'
import { runOperation } from './command-context.ts'
import { readTextInput } from '../cli/read-input.ts'
import { type TargetOptions, withTargetOptions } from '../cli/target.ts'

type Values = Readonly<Record<string, unknown>>

/** What is needed and has no default is an argument, in the order of declaration; all else an option. */
export function registerOperation(parent: Command, name: string, operation: Operation): Command {
  const { input = {}, commandDefaults = {}, summary, kind } = operation
  const command = parent.command(dashed(name)).description(summary.charAt(0).toLowerCase() + summary.slice(1))
  const needed: string[] = []
  const flags: Record<string, string> = {}
  for (const [field, schema] of Object.entries(input)) {
    const unset = schema.safeParse(undefined)
    if (!unset.success && !(field in commandDefaults)) {
      needed.push(field)
      const more = field === 'data' ? '; - reads standard input, and @FILE a file' : ''
      command.argument(`<${dashed(field)}>`, `${schema.description ?? ''}${more}`)
      continue
    }
    flags[field] = `--${dashed(field)}`
    const value = commandDefaults[field] ?? (unset.data === undefined ? undefined : String(unset.data))
    command.addOption(
      new Option(`${flags[field]}${placeholderOf(schema)}`, schema.description).default(value),
    )
  }
  return withTargetOptions(command, kind === 'read').action(async (...given: unknown[]) => {
    const options = given[needed.length] as TargetOptions & Values
    const typed = [
      ...needed.map((field, i) => [field, field, given[i]] as const),
      ...Object.entries(flags).map(([field, flag]) => [field, flag, options[field]] as const),
    ]
    const values = valuesOf(input, typed)
    await runOperation(
      operation,
      needed.includes('data') ? await withData(operation, values) : values,
      options,
    )
  })
}

/** Neither JSON nor base64 can be `-` or begin with `@`. Plain text can, so it stays as it was typed. */
async function withData(
  { bytesMax = storeLimits.valueBytesMax }: Operation,
  values: Values,
): Promise<Values> {
  const typed = String(values['data'])
  if (values['encoding'] === 'text' || !/^(-$|@)/.test(typed)) return values
  const text = await readTextInput(typed, bytesMax)
  return { ...values, data: values['encoding'] === 'base64' ? text.replaceAll(/\s/g, '') : text.trim() }
}

/** Checks what was typed: `typed` has each field with the name that its user knows it by. */
function valuesOf(
  input: NonNullable<Operation['input']>,
  typed: readonly (readonly [field: string, known: string, value: unknown])[],
): Values {
  const schemas = typed.map(([field, known]) => [known, input[field] as z.ZodType] as const)
  const texts = typed.flatMap(([field, known, value]) =>
    typeof value === 'string'
      ? [[known, typedText(input[field] as z.ZodType, value)]]
      : value === undefined
        ? []
        : [[known, value]],
  )
  const values = checkedDocument(
    'command',
    z.object(Object.fromEntries(schemas)),
    Object.fromEntries(texts),
  ) as Values
  return Object.fromEntries(typed.map(([field, known]) => [field, values[known]]))
}

function placeholderOf(schema: z.ZodType): string {
  const kind = kindOf(schema)
  if (kind === 'boolean') return ''
  return kind === 'array' ? ' <text...>' : kind === 'number' ? ' <number>' : ' <text>'
}

/** `runNow` as `run-now`. */
export function dashed(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
}
