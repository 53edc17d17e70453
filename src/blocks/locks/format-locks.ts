import { formatAge, formatDurationMs } from '../../core/base/duration.ts'
import { formatTime } from '../../core/base/format-time.ts'
import { textLines } from '../../core/base/text-lines.ts'
import type { LockExplanation, LockParty } from './lock-types.ts'
import type { ForcedRelease } from './forced-release.ts'
import type { Party } from './party.ts'

/** JSON leaves out an undefined `holder`. */
type ShownLock = Omit<LockExplanation, 'holder'> & Partial<LockExplanation>

/** The output of `althing locks`: each lock with its holders and waiters, in order. */
export function formatLocks(locks: readonly ShownLock[], nowMs: number): string {
  if (locks.length === 0) return 'no lock is held\n'
  return textLines(locks.flatMap((lock) => linesOfLock(lock, nowMs)))
}

function linesOfLock({ name, holders, waiters }: ShownLock, nowMs: number): string[] {
  const [first, ...others] = holders
  if (first === undefined) return [`${name}: free`]
  const queue = waiters.map((waiter, i) => waitingText(waiter, i + 1, nowMs))
  const verb = first.mode === 'read' ? 'read' : 'held'
  if (others.length === 0) {
    const facts = holderFacts(first, nowMs).map((fact) => `  ${fact}`)
    return [`${name}: ${verb} by ${party(first)}`, ...facts, ...queue]
  }
  const readers = holders.map((each) => `  reads: ${party(each)}, ${holderFacts(each, nowMs).join(', ')}`)
  return [`${name}: read by ${holders.length}`, ...readers, ...queue]
}

function waitingText(waiter: LockParty, place: number, nowMs: number): string {
  const what = waiter.mode === 'read' ? 'waits to read' : 'waits'
  return `  ${place}. ${what}: ${party(waiter)}, for ${formatAge(waiter.queuedAtMs, nowMs)}`
}

export function party({ owner, note, token }: Party): string {
  const who = owner ?? `token ${token}`
  return note === undefined ? who : `${who} (${note})`
}

export function holderFacts(holder: Party, nowMs: number): string[] {
  const { token, ttlMs, heldSinceMs, sinceRenewalMs, endsInMs } = holder
  const facts = [`token ${token}, ttl ${formatDurationMs(ttlMs)}`]
  if (heldSinceMs !== undefined) facts.push(`held for ${formatAge(heldSinceMs, nowMs)}`)
  if (sinceRenewalMs !== undefined && endsInMs !== undefined)
    facts.push(
      `renewed ${formatDurationMs(sinceRenewalMs)} ago, ends in ${formatDurationMs(endsInMs)} without a renewal`,
    )
  return facts
}

/** The output of `althing locks --releases`: one line for each forced release. */
export function formatReleases(records: readonly ForcedRelease[]): string {
  if (records.length === 0) return 'nothing was released by force\n'
  return textLines(
    records.map(
      ({ name, token, by, reason, atMs, holder }) =>
        `${formatTime(atMs)} ${name}: token ${token} was taken from ${party(holder)} by ${by}: ${reason}`,
    ),
  )
}
