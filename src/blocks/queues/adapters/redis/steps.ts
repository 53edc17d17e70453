// Encodes the job store's steps (groups of commands) as arguments of the Lua scripts in `scripts/run.ts`. A full
// server keeps a reserve of memory for finishing work, so each step also says what share of that it may use.
import { flattened } from '../../../../core/base/flattened.ts'
import { type AlthingError, asAlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type { JobChange, JobCommand, JobStep } from '../../../../core/contracts/job-store.ts'
import { keysUnder, type ReserveShare, reserveShares } from '../../../../core/contracts/store-reserve.ts'
import { storeLimits } from '../../../../core/contracts/store.ts'
import type { Random } from '../../../../core/contracts/world.ts'
import { validateMutation } from '../../../../core/model/validate.ts'
import type { Batches } from '../../../../engines/polling/server.ts'
import { boundArgs, bytesOf, flag, txnArgs } from '../../../../engines/redis/command-args.ts'
import type { RedisArgument } from '../../../../engines/redis/library.ts'
import type { Place } from '../../../../engines/redis/place.ts'
import type { ScriptCall } from '../../../../engines/redis/redis-connection.ts'
import { plainReplies } from './plain-call.ts'
import type { RawStepReply } from './replies.ts'
import { plainScript, runScript } from './scripts/run.ts'
import { queueReserve } from '../../queue-reserve.ts'
import { entriesOf, guardedRange } from '../../job-store-calls.ts'

const unmovedKeys = keysUnder(queueReserve.unmoved)

/** The limit for one atomic step, during which the server does nothing else. */
export const maxAtomicJobs = 50_000

/** A call's arguments for the general script, or a call for the fast path, with the result of `plainArgs`. */
export type StepsCall = RedisArgument[] | PlainCall

interface PlainCall {
  readonly steps: readonly JobStep[]
  readonly args: readonly RedisArgument[]
}

/** Sends the calls that wait together as one batch, under a number by which the server recognizes a retry. */
export function stepBatches(
  place: Place,
  random: Random,
  reserveShare: ReserveShare,
): Batches<StepsCall, RawStepReply[], ScriptCall, unknown> {
  const session = place.session(Buffer.from(random.bytes(16)).toString('hex'))
  // An unanswered batch may still be on its way. The server refuses it only if it remembers a later one.
  let isUnanswered = false
  return {
    bytesOf: (call) => bytesOf(Array.isArray(call) ? call : call.args),
    callOf: (calls, number) => {
      const mustRemember = isUnanswered
      isUnanswered = true
      // The fast path takes only a single call, and cannot remember a batch that changes nothing.
      const loneCall = calls.length === 1 && !mustRemember ? calls[0] : undefined
      if (loneCall !== undefined && !Array.isArray(loneCall))
        return { script: plainScript, session, args: [String(number), ...loneCall.args] }
      const general = flattened(calls, (call) => generalForm(call, reserveShare))
      const args = [place.channel, String(number), flag(mustRemember), ...general]
      return { script: runScript, session, args }
    },
    // The retry of a plain call goes to the general script, but gets the plain answer that the session has stored.
    repliesOf: (answer, [first]) => {
      isUnanswered = false
      if (Array.isArray(answer)) return answer as RawStepReply[][]
      return [plainReplies((first as PlainCall).steps, answer as Buffer | 1)]
    },
  }
}

/** Encodes a step's commands, reserve share and flags, key range and txn. Returns an error for an invalid step. */
export function stepArgs(step: JobStep, reserveShare: ReserveShare): RedisArgument[] | AlthingError {
  const { commands, isAtomic = false } = step
  const unlessKeysIn = guardedRange(step)
  const txn = step.txn && ({ ...step.txn, type: 'txn', else: [] } as const)
  const json = JSON.stringify(commands.map(sentForm))
  try {
    if (txn !== undefined) validateMutation(txn)
    assertFits(step, json)
  } catch (error) {
    return asAlthingError(error)
  }
  const flags = `${isAtomic ? 'a' : ''}${unlessKeysIn ? 'k' : ''}${txn ? 't' : ''}`
  return [
    json,
    `${shareOf(step, reserveShare) ?? ''} ${flags}`,
    ...(unlessKeysIn === undefined ? [] : boundArgs(unlessKeysIn)),
    ...(txn === undefined ? [] : txnArgs(txn)),
  ]
}

function generalForm(call: StepsCall, reserveShare: ReserveShare): RedisArgument[] {
  if (Array.isArray(call)) return call
  const { steps } = call
  const args = flattened(steps, (step) => stepArgs(step, reserveShare) as RedisArgument[])
  return [String(steps.length), ...args]
}

/** Adapts a command to Lua: limits go as text, and metadata as pairs in which false deletes an entry. */
function sentForm(command: JobCommand): object {
  if (command.type === 'claim' || command.type === 'trim')
    return { ...command, most: Math.min(command.most, maxAtomicJobs) }
  if (command.type !== 'configure') return command
  const meta = Object.entries(command.meta ?? {}).map(([name, value]) => [name, value ?? false])
  return { ...command, limits: JSON.stringify(command.limits), meta }
}

function assertFits({ commands, isAtomic, txn }: JobStep, json: string): void {
  // JSON has null for NaN and Infinity. A script would fail on it halfway, and is not undone.
  const field = json.includes('":null') ? /[{,]"(\w+)":null/.exec(json)?.[1] : undefined
  if (field !== undefined)
    throw refusal('invalid-argument', `${field} must not be null, NaN or infinite`, { field })
  const count = commands.reduce((sum, command) => sum + entriesOf(command).length, 0)
  if (count > maxAtomicJobs && (isAtomic === true || txn !== undefined))
    throw tooLarge(`one atomic queue operation has ${count} jobs`, maxAtomicJobs)
  const limit = storeLimits.valueBytesMax
  // A character takes at most three bytes.
  if (3 * json.length <= limit) return
  for (const { body = '', note = '' } of commands.flatMap(entriesOf)) {
    const bytes = Math.max(Buffer.byteLength(body), Buffer.byteLength(note))
    if (bytes > limit) throw tooLarge(`a job has ${bytes} bytes`, limit)
  }
}

function tooLarge(what: string, limit: number): AlthingError {
  return refusal('too-large', `${what}, but at most ${limit} are allowed`, { limit })
}

/** Returns how much of a full server's reserve the step may use, or `undefined` if the step only frees room. */
function shareOf({ commands, txn }: JobStep, reserveShare: ReserveShare): number | undefined {
  const has = (type: JobCommand['type']): boolean => commands.some((command) => command.type === type)
  const hasChange = (test: (change: JobChange) => boolean): boolean =>
    commands.some((command) => command.type === 'change' && command.changes.some(test))
  const puts = txn?.then.some(({ op }) => op === 'put') === true
  if (has('claim')) return reserveShares.start
  const addsData = puts || has('add') || has('emit') || has('configure')
  if (!addsData && !hasChange(({ state }) => state !== 'removed')) return undefined
  if (hasChange(({ ifDelivery }) => ifDelivery !== undefined)) return reserveShares.finish
  // Jobs that move in from store keys, such as the inbox, are not new work.
  if (has('add'))
    return txn?.then.some(({ key }) => unmovedKeys.test(key)) === true
      ? reserveShares.move
      : reserveShares.none
  return txn === undefined ? reserveShares.upkeep : reserveShare({ ...txn, else: [] })
}
