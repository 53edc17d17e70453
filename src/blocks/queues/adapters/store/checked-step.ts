// Validates job store steps (groups of commands) before the queue model runs them. A node runs the steps of any
// client, so no value may pass that the model's keys cannot hold.
import {
  type AlthingError,
  invalidArgument,
  isAlthingError,
  refusal,
} from '../../../../core/contracts/errors.ts'
import {
  type JobChange,
  type JobCommand,
  type JobStep,
  type JobToAdd,
  storedStates,
} from '../../../../core/contracts/job-store.ts'
import { validateKeyRange, validateMutation } from '../../../../core/model/validate.ts'
import { entriesOf } from '../../job-store-calls.ts'

/** A step that is well formed, or an empty one with the error for which it was refused. */
export interface CheckedStep extends JobStep {
  readonly error?: AlthingError
}

/** The limit of the built-in engines. On others, the size of a transaction is the limit. */
export const maxAtomicJobs = 10_000

const printableWithoutSlash = /^[ -.0-~]+$/
const commandTypes = ['add', 'change', 'claim', 'trim', 'configure', 'emit', 'drop']
const givenStates: readonly unknown[] = [undefined, ...storedStates.filter((state) => state !== 'active')]

export function checkedStep({ commands, isAtomic, txn, unlessKeysIn, orKeysIn }: JobStep): CheckedStep {
  try {
    if (txn !== undefined) validateMutation({ type: 'txn', compare: txn.compare, then: txn.then, else: [] })
    if (unlessKeysIn !== undefined) validateKeyRange(unlessKeysIn, 'unlessKeysIn')
    if (orKeysIn !== undefined) validateKeyRange(orKeysIn, 'orKeysIn')
    const isAllOrNothing = isAtomic === true || txn !== undefined
    const expected = 'a command that is allowed in an atomic queue operation: jobs cannot be claimed in one'
    if (isAllOrNothing && commands.some(({ type }) => type === 'claim'))
      throw invalidArgument('type', 'claim', expected)
    const jobs = commands.reduce((sum, command) => sum + checkCommand(command), 0)
    if (jobs <= maxAtomicJobs || !isAllOrNothing) return { commands, isAtomic, txn, unlessKeysIn, orKeysIn }
    const message = `one atomic queue operation has ${jobs} jobs, but at most ${maxAtomicJobs} are allowed`
    throw refusal('too-large', message, { limit: maxAtomicJobs })
  } catch (error) {
    if (isAlthingError(error)) return { commands: [], error }
    const message = 'a queue operation sent to the store is malformed'
    return { commands: [], error: refusal('invalid-argument', message) }
  }
}

/** Throws `invalid-argument`, or returns how many jobs the command names. */
function checkCommand(command: JobCommand): number {
  const { type } = command
  if (!commandTypes.includes(type)) throw invalidArgument('type', type, `one of ${commandTypes.join(', ')}`)
  checkName('queue', command.queue)
  if (type === 'claim') checkName('worker', command.worker)
  if (type === 'emit') checkText('event', command.event)
  if (type === 'configure') {
    if (command.resetKey !== undefined) checkName('key', command.resetKey)
    checkTime('holdMs', command.holdMs)
    checkInteger('lastNumber', command.lastNumber)
  }
  const jobs = entriesOf(command)
  for (const job of jobs) checkJob(job, type === 'change')
  return jobs.length
}

function checkJob(job: JobToAdd | JobChange, isChange: boolean): void {
  const { key = '', uniqueForMs } = job as JobToAdd
  if (isChange || job.id !== undefined) checkName('id', job.id)
  if (key !== '') checkName('key', key)
  if (!givenStates.includes(job.state) && !(isChange && job.state === 'removed'))
    throw invalidArgument('state', job.state, `one of ${givenStates.slice(1).join(', ')}`)
  checkInteger('priority', job.priority)
  checkInteger('attempts', job.attempts)
  checkTime('atMs', job.atMs)
  checkTime('delayMs', job.delayMs)
  checkTime('uniqueForMs', uniqueForMs)
  checkText('body', job.body)
  checkText('note', job.note)
  checkText('event', job.event)
}

function checkName(field: string, name: unknown): void {
  if (typeof name !== 'string' || !printableWithoutSlash.test(name))
    throw invalidArgument(field, name, 'printable ASCII without a slash')
}

function checkInteger(field: string, value: unknown = 0): void {
  if (!Number.isSafeInteger(value)) throw invalidArgument(field, value, 'an integer')
}

function checkTime(field: string, value: unknown = 0): void {
  if (typeof value !== 'number' || Number.isNaN(value)) throw invalidArgument(field, value, 'milliseconds')
}

function checkText(field: string, value: unknown = ''): void {
  if (typeof value !== 'string') throw invalidArgument(field, value, 'a string')
}
