// Encodes and decodes the calls of Redis's fast path, `scripts/plain-calls.ts`.
import type { JobChange, JobStep } from '../../../../core/contracts/job-store.ts'
import { storeLimits } from '../../../../core/contracts/store.ts'
import { boundArgs } from '../../../../engines/redis/command-args.ts'
import type { RedisArgument } from '../../../../engines/redis/library.ts'
import { guardedRange } from '../guarded-range.ts'
import { usualCall } from '../plain-job.ts'
import type { RawStepReply } from './replies.ts'

const loneSurrogate = /\p{Surrogate}/u
const noAdd = ['', '', '', '']

// Returns the script's arguments, starting with the queue. The steps may end one job, add one, and make a claim that
// can take it. Returns `undefined` for any other steps, and for those that the general script would refuse.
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

/** Converts a plain call's answer to the replies that the general script gives. */
export function plainReplies(steps: readonly JobStep[], answer: Buffer | 1): RawStepReply[] {
  return steps.map(({ commands: [command] }) => {
    if (answer === 1 || command?.type === 'add') return [0, [-1]]
    return [0, command?.type === 'change' ? [answer.readDoubleBE()] : [answer.subarray(8), -1, 0]]
  })
}

function addArgs(step: JobStep): RedisArgument[] | undefined {
  const [command] = step.commands
  const { id = '', body = '' } =
    (command?.type === 'add' && command.jobs.length === 1 && command.jobs[0]) || {}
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

const optional = (text: string | undefined): string => (text === undefined ? '' : `=${text}`)

const fits = (text = ''): boolean => 3 * text.length <= storeLimits.valueBytesMax && !loneSurrogate.test(text)
