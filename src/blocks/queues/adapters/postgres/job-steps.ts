// Encodes the job store's steps as JSON for the SQL function `apply_steps`, and decodes its replies. A step is a
// group of commands. An add is sent in parts, each of which the server inserts with one statement.
import { asAlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type {
  JobChange,
  JobCommand,
  JobReply,
  JobStep,
  JobStepReply,
  JobToAdd,
} from '../../../../core/contracts/job-store.ts'
import { validateMutation } from '../../../../core/model/validate.ts'
import { checkRequest } from '../../../../cluster/store/request-limits.ts'
import { refusalError } from '../../../../engines/polling/refusals.ts'
import { hexOf, txnJson } from '../../../../engines/postgres/command-json.ts'
import { boundsOf } from '../../../../engines/postgres/key-bounds.ts'
import { idlePlaces } from '../../model/idle-workers.ts'
import { heldEndState } from '../plain-job.ts'
import { limits } from '../../../../engines/postgres/server-settings.ts'
import { type ClaimColumns, type JobJson, jobOf, jobsOfColumns } from './job-json.ts'
import { jobKey, queueOfKey } from './sql/store-keys.ts'
import { entriesOf, guardedRange } from '../../job-store-calls.ts'

export const maxAtomicJobs = 50_000
export const jobsPerPart = 1_000

/** `place` is the worker's place on the idle list, as an index of `idlePlaces`. */
type ClaimAnswer = [token: number, isRated: boolean, afterMs: number | null, place?: number, noMeta?: boolean]
/** An answer for each command, or the reason why the step was refused. */
export type StepAnswer =
  unknown[] | { readonly refused: string; readonly lease?: number; readonly limit?: number }
/** The claimed jobs by `QUEUE/DELIVERY`, or those of a plain call's only claim. */
export type ClaimedJson = Readonly<Record<string, readonly JobJson[]>> | ClaimColumns

/** One step, checked and ready to send. A step that fails the checks is sent without commands, and gets its error. */
export class SentStep {
  readonly bytes: number = 0
  readonly txn: object | undefined
  /** The queues that the server must lock. */
  readonly queues: string[] = []
  readonly #step: JobStep
  /** For each command, the parts into which it is split. */
  readonly #parts: readonly (readonly JobCommand[])[] = []
  readonly #error: Error | undefined

  constructor(step: JobStep) {
    this.#step = step
    try {
      let jobs = 0
      for (const command of step.commands) {
        const entries = entriesOf(command)
        jobs += entries.length
        this.bytes += checkedBytes(command.queue, entries)
        this.queues.push(command.queue)
      }
      if (this.#isAtomic && jobs > maxAtomicJobs)
        throw tooLarge('one atomic queue operation', jobs, 'jobs', maxAtomicJobs)
      if (step.txn !== undefined) {
        this.txn = checkedTxn(step.txn)
        this.queues.push(...step.txn.compare.flatMap(({ key }) => queueOfKey(key) ?? []))
        for (const operation of step.txn.then)
          if (operation.op === 'put') this.bytes += hexCharsPerByte * operation.value.length
      }
      this.#parts = step.commands.map(partsOf)
    } catch (error) {
      this.#error = asAlthingError(error)
    }
  }

  get step(): JobStep {
    return this.#error === undefined ? this.#step : { commands: [] }
  }

  get #isAtomic(): boolean {
    return this.#step.isAtomic === true || this.#step.txn !== undefined
  }

  /** Encodes the step. Commands name their queue by its position in `queues`, counting from 1. */
  json(queues: readonly string[]): object {
    const range = guardedRange(this.#step)
    const bounds = range && boundsOf(range)
    const parts = this.#parts.flat()
    // An atomic step must add every job, so the server may not number one with the id that another job has chosen.
    const withNumericIds = this.#isAtomic ? parts.filter((part) => /^\d+$/m.test(idsOf(part).join('\n'))) : []
    return {
      commands: parts.map((part) => ({
        ...(this.#isAtomic ? part : (heldEnds(part) ?? part)),
        queue: queues.indexOf(part.queue) + 1,
        reserved:
          part.type === 'add' && part.jobs[0]?.id === undefined
            ? withNumericIds.filter(({ queue }) => queue === part.queue).flatMap(idsOf)
            : undefined,
      })),
      isAtomic: this.#isAtomic || undefined,
      unless: bounds && [hexOf(bounds.from), hexOf(bounds.end)],
      txn: this.txn,
    }
  }

  replyOf(answer: StepAnswer, claimed: ClaimedJson): JobStepReply {
    if (this.#error !== undefined) return { refused: 'error', error: this.#error }
    if (!Array.isArray(answer)) {
      const { refused, lease, limit } = answer
      if (refused === 'keys' || refused === 'job' || refused === 'compare') return { refused }
      return { refused: 'error', error: refusalError(refused, lease ?? limit) }
    }
    // The database answers once for each command, but an add was sent in parts, and each part has an answer.
    const answers = answer.values()
    const replies = this.#step.commands.map((command, i): JobReply => {
      if (command.type !== 'add') return replyOf(command, answers.next().value, claimed)
      const ids = (this.#parts[i] ?? []).flatMap((part) => addedIds(part, answers.next().value as string[]))
      return { type: 'add', ids }
    })
    return { replies }
  }
}

const entryOverheadBytes = 64
const hexCharsPerByte = 2
/** In UTF-8. Text that fits even at this rate need not be measured. */
const maxBytesPerChar = 3

const idsOf = (command: JobCommand): (string | undefined)[] => entriesOf(command).map(({ id }) => id)

/** Returns the approximate size of the entries. Throws `too-large`. */
export function checkedBytes(queue: string, entries: readonly (JobToAdd | JobChange)[]): number {
  const maxId = limits.keyBytesMax - jobKey('fence', queue, '').length
  let sum = 0
  for (const { id = '', body = '', note = '' } of entries) {
    if (id.length > maxId) throw tooLarge('the id of a job', id.length, 'bytes', maxId)
    const length = body.length + note.length
    sum += length + entryOverheadBytes
    if (maxBytesPerChar * length <= limits.valueBytesMax) continue
    const bytes = Math.max(Buffer.byteLength(body), Buffer.byteLength(note))
    if (bytes > limits.valueBytesMax) throw tooLarge('a job', bytes, 'bytes', limits.valueBytesMax)
  }
  return sum
}

function checkedTxn({ compare, then }: NonNullable<JobStep['txn']>): object {
  const txn = { type: 'txn', compare, then, else: [] } as const
  validateMutation(txn)
  const problem = checkRequest(txn, limits)
  if (problem !== undefined) throw problem
  return txnJson(txn)
}

function tooLarge(what: string, size: number, unit: string, limit: number): Error {
  return refusal('too-large', `${what} has ${size} ${unit}, but at most ${limit} are allowed here`, { limit })
}

/** Splits an add into parts, since one statement adds either jobs with distinct ids, or jobs without ids. */
function partsOf(command: JobCommand): JobCommand[] {
  if (command.type !== 'add') return [command]
  const parts: JobCommand[] = []
  const ids = new Set<string>()
  let jobs: JobToAdd[] = []
  for (const job of command.jobs) {
    const fitsPart = job.id === undefined ? ids.size === 0 : ids.size > 0 && !ids.has(job.id)
    if (!fitsPart || jobs.length % jobsPerPart === 0) {
      jobs = []
      ids.clear()
      parts.push({ ...command, jobs })
    }
    jobs.push(job)
    if (job.id !== undefined) ids.add(job.id)
  }
  return parts
}

// Returns the short form of a command that only completes or removes its worker's jobs. A version of -1 matches any.
function heldEnds(command: JobCommand): object | undefined {
  if (command.type !== 'change') return undefined
  const type = heldEndState(command.changes)
  const short = ({ id, ifDelivery, ifVersion = -1, event, body, note }: JobChange): unknown[] => {
    return [id, ifDelivery, ifVersion, event, body, note]
  }
  return type && { type, changes: command.changes.map(short) }
}

/** For jobs without ids, the answer has their new ids. For others, it has the ids that were taken. */
function addedIds(part: JobCommand, answer: readonly string[]): readonly (string | undefined)[] {
  const ids = idsOf(part)
  if (ids[0] === undefined) return answer
  const taken = new Set<string | undefined>(answer)
  return ids.map((id) => (taken.has(id) ? undefined : id))
}

/** Decodes a command's answer, which is null if there was nothing to do. */
function replyOf(
  command: Exclude<JobCommand, { type: 'add' }>,
  answer: unknown,
  claimed: ClaimedJson,
): JobReply {
  const { type, queue } = command
  if (type === 'change') {
    const [tick, appliedNumbers] = (answer ?? [0, []]) as [number, number[] | null]
    // The nth change gives the version `tick + n`, counting from 1. Null means that all changes were applied.
    const applied = appliedNumbers && new Set(appliedNumbers)
    const versionOf = ({ state }: JobChange, i: number): number | undefined => {
      if (applied?.has(i + 1) === false) return undefined
      return state === 'removed' ? 0 : tick + i + 1
    }
    return { type, versions: command.changes.map(versionOf) }
  }
  if (type === 'claim') {
    const [token, isRated, afterMs, place = 0, hasNoMeta] = (answer ?? [0, false, null]) as ClaimAnswer
    const stored = Array.isArray(claimed)
      ? jobsOfColumns(claimed, command.worker)
      : (claimed[`${queue}/${token}`] ?? []).map(jobOf)
    const jobs = stored.map((job) =>
      Object.assign(job, { fence: { key: jobKey('fence', queue, job.id), token } }),
    )
    return {
      type,
      jobs,
      isRated,
      idle: command.wantsOffers && idlePlaces[place],
      hasNoMeta: (command.wantsOffers && hasNoMeta && jobs.some(({ key }) => key !== '')) || undefined,
      retryAfterMs: afterMs === null || jobs.length >= command.most ? undefined : Math.max(0, afterMs),
    }
  }
  if (type === 'trim')
    return { type, ids: ((answer ?? []) as string[]).map((name) => name.slice(name.indexOf('/') + 1)) }
  return { type }
}
