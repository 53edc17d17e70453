/** One side's part in a tip. */
export interface Entry {
  readonly id: string
  /** When the tip began, by the clock of the worker that took it. */
  readonly atMs: number
  /** Negative for the side that pays. */
  readonly credits: number
}

/**
 * Credits, with the tips that changed them lately. A step of a workflow may run twice, and late, so each function here has its effect once. An entry stays at least until
 * its tip has ended. A tip that is no newer than a forgotten one may be that one, and is refused.
 */
export interface Ledger {
  readonly credits: number
  readonly open: readonly Entry[]
  readonly ended: readonly Entry[]
  readonly forgottenMs: number
}

const maxOpen = 100
const maxEnded = 20

export const emptyLedger: Ledger = { credits: 0, open: [], ended: [], forgottenMs: 0 }

/** Returns the same ledger if it has the entry, and the reason if it refuses it. */
export function book(ledger: Ledger, entry: Entry): Ledger | string {
  if (ledger.open.some(({ id }) => id === entry.id)) return ledger
  if (entry.atMs <= ledger.forgottenMs || ledger.ended.some(({ id }) => id === entry.id))
    return 'the tip came too late'
  if (ledger.open.length >= maxOpen) return `${maxOpen} other tips are under way`
  if (ledger.credits + entry.credits < 0) return `the wallet has only ${ledger.credits} credits`
  return { ...ledger, credits: ledger.credits + entry.credits, open: [...ledger.open, entry] }
}

/** Keeps what was booked for the tip, or takes it back. Either way the tip cannot be booked again. */
export function end(ledger: Ledger, entry: Entry, how: 'keep' | 'undo'): Ledger {
  const booked = ledger.open.find(({ id }) => id === entry.id)
  if (booked === undefined && ledger.ended.some(({ id }) => id === entry.id)) return ledger
  const ended = [...ledger.ended, entry].sort((a, b) => b.atMs - a.atMs)
  return {
    credits: ledger.credits - (how === 'undo' ? (booked?.credits ?? 0) : 0),
    open: ledger.open.filter((each) => each !== booked),
    ended: ended.slice(0, maxEnded),
    forgottenMs: Math.max(ledger.forgottenMs, ended[maxEnded]?.atMs ?? 0),
  }
}
