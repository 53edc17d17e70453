import type { Command } from 'commander'
import { answerOf, runOperation } from '../../command-context.ts'
import type { OperationContext, Operation } from '../../../core/block/operation.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { about, operations } from '../lock-operations.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'

export const release = {
  '--release': 'force a release (needs --by and --reason)',
  '--token <number>': 'release only the holder with this token; required if there are several',
  '--by <who>': 'your name, for the audit record',
  '--reason <text>': 'the reason, for the audit record',
  '--releases': 'show the history of forced releases',
} as const

/** `althing locks [NAME]` */
export function registerLocksCommand(program: Command): void {
  addCommand(program, 'locks', {
    about,
    takes: { '[name]': 'show only this lock', ...release },
    run: (typed) => showOrRelease(operations, typed),
  })
}

type Table = Readonly<Record<Exclude<keyof typeof operations, 'find'>, Operation>>
type ReleaseOptions = Typed<typeof release> & { readonly name?: string }

/** Chooses the operation by the flags, for locks and semaphores. */
export function showOrRelease(table: Table, options: ReleaseOptions): Promise<void> {
  const { name } = options
  if (options.release === true)
    return runOperation(table.release, { name: requiredName(name), ...orderOf(options) }, options)
  if (options.releases === true) return runOperation(table.releases, { name: requiredName(name) }, options)
  return name === undefined ? runOperation(table.list, {}, options) : showOne(table, options)
}

/** Applies `change`, then prints the named lock or semaphore in the format of the list. */
export function showOne(
  table: Table,
  options: ReleaseOptions,
  change?: (context: OperationContext) => Promise<unknown>,
): Promise<void> {
  const run = async (context: OperationContext) => {
    await change?.(context)
    return [await answerOf(context, table.explain, { name: options.name })]
  }
  return runOperation({ ...table.list, run }, {}, options)
}

export function requiredName(name: string | undefined): string {
  if (name === undefined) throw invalidArgument('name', name, 'the name of the lock or semaphore')
  return name
}

export function orderOf({ by = '', reason = '', token }: ReleaseOptions) {
  if (by === '') throw invalidArgument('--by', by, 'your name, for the audit record')
  if (reason === '') throw invalidArgument('--reason', reason, 'a reason, for the audit record')
  return { by, reason, token: wholeNumber('--token', token) }
}
