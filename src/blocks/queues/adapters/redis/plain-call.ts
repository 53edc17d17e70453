// Encodes the calls of Redis's fast path, `scripts/plain-calls.ts`. Its arguments are the queue, an add (id, body, and
// a key range that must be empty), a claim (worker, count), and the end of a job that the worker holds. They and the
// answer are plain strings, because JSON and nested replies cost the script more time.
import type { JobChange, JobStep, JobToAdd } from '../../../../core/contracts/job-store.ts'
import { storeLimits } from '../../../../core/contracts/store.ts'
import { boundArgs } from '../../../../engines/redis/command-args.ts'
import type { RedisArgument } from '../../../../engines/redis/library.ts'
import { guardedRange } from '../../job-store-calls.ts'
import { usualCall } from '../plain-job.ts'
import type { RawStepReply } from './replies.ts'

const loneSurrogate = /\p{Surrogate}/u
const noAdd = ['', '', '', '']
const versionBytes = 8

// Returns the script's arguments. The steps may end one job, add one, and make a claim that can take it. Returns
// `undefined` for any other steps, and for those that the general script would refuse.
export function plainArgs(steps: readonly JobStep[], maxClaim: number): RedisArgument[] | undefined {
  const { end, add, claim } = usualCall(steps) ?? {}
  const queue = (end ?? add ?? claim)?.queue
  const added = add === undefined ? noAdd : addArgs(steps[end === undefined ? 0 : 1] as JobStep)
  const ended = end === undefined ? [] : endArgs(end.changes)
  if (queue === undefined || added === undefined || ended === undefined) return undefined
  if (claim === undefined && add !== undefined) return end === undefined ? [queue, ...added] : undefined
  if (claim !== undefined && (claim.wantsOffers || !(claim.most >= 1) || claim.worker === ''))
    return undefined
  return [queue, ...added, claim?.worker ?? '', String(Math.min(claim?.most ?? 0, maxClaim)), ...ended]
}

// Converts a plain call's answer to the general script's replies. The answer is 1 for a lone add, and otherwise the
// ended job's version followed by the claimed job. Each reply starts with 0, which means "not refused".
export function plainReplies(steps: readonly JobStep[], answer: Buffer | 1): RawStepReply[] {
  return steps.map(({ commands: [command] }) => {
    const addedUnderOwnId = -1
    if (answer === 1 || command?.type === 'add') return [0, [addedUnderOwnId]]
    if (command?.type === 'change') return [0, [answer.readDoubleBE()]]
    // The claim has no time for a retry (-1), and no rate limit (0).
    return [0, [answer.subarray(versionBytes), -1, 0]]
  })
}

function addArgs(step: JobStep): RedisArgument[] | undefined {
  const [command] = step.commands
  if (command?.type !== 'add' || command.jobs.length !== 1) return undefined
  const { id = '', body } = command.jobs[0] as JobToAdd
  const range = guardedRange(step)
  return range && id !== '' && body !== '' && fits(id) && fits(body)
    ? [id, body, ...boundArgs(range)]
    : undefined
}

function endArgs(changes: readonly JobChange[]): string[] | undefined {
  const { id, state, ifDelivery, ifVersion, event = '', body, note } = changes[0] as JobChange
  const areNumbers = Number.isFinite(ifDelivery) && Number.isFinite(ifVersion ?? 0)
  if (changes.length > 1 || !areNumbers || ![id, event, body, note].every(fits)) return undefined
  const args = [id, String(ifDelivery), String(ifVersion ?? ''), event]
  return state === 'removed' ? args : [...args, optional(body), optional(note)]
}

/** The `=` tells an empty text from an absent one. */
const optional = (text: string | undefined): string => (text === undefined ? '' : `=${text}`)

/** Whether the text is well-formed, and small enough even at three bytes for each character. */
const fits = (text = ''): boolean => 3 * text.length <= storeLimits.valueBytesMax && !loneSurrogate.test(text)
