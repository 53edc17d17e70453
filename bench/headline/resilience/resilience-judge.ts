export const kinds = ['separate', 'shared'] as const
/** Each process decides by itself, or all decide together. */
export type Kind = (typeof kinds)[number]

export const rules = { timeout: '1s', breaker: { failures: 5, openFor: '2s' } } as const
export const limitPerSecond = 100

export interface StateChange {
  readonly atMs: number
  readonly state: 'open' | 'closed'
}

/** Of all processes. */
export type Changes = readonly (readonly StateChange[])[]

/** Milliseconds from `fromMs` until the last process had this state for the first time; `undefined` when one did not before `toMs`. */
export function msUntilAll(
  changes: Changes,
  state: StateChange['state'],
  fromMs: number,
  toMs: number,
): number | undefined {
  const times = changes.map((each) => {
    const before = each.findLast(({ atMs }) => atMs <= fromMs)?.state ?? 'closed'
    if (before === state) return 0
    const change = each.find((one) => one.atMs > fromMs && one.atMs < toMs && one.state === state)
    return change && change.atMs - fromMs
  })
  return times.every((ms) => ms !== undefined) ? Math.max(...times) : undefined
}

/** No breaker is open, or has changed in the last `forMs`. */
export function areCalm(changes: Changes, forMs: number, nowMs: number): boolean {
  return changes.every((each) => {
    const last = each.at(-1)
    return last === undefined || (last.state === 'closed' && last.atMs < nowMs - forMs)
  })
}

/** Processes whose breaker opened in this time. */
export function openedBetween(changes: Changes, fromMs: number, toMs: number): number {
  return changes.filter((each) =>
    each.some(({ atMs, state }) => state === 'open' && atMs >= fromMs && atMs < toMs),
  ).length
}

/** The most calls, in any length of time, beyond those that one bucket of `perSecond` tokens allows; as a share of `perSecond`. */
export function overshoot(allowedMs: readonly number[], perSecond: number): number {
  let tokens = perSecond
  let least = 0
  let lastMs = Number.NEGATIVE_INFINITY
  for (const atMs of allowedMs.toSorted((a, b) => a - b)) {
    tokens = Math.min(perSecond, tokens + ((atMs - lastMs) / 1_000) * perSecond) - 1
    least = Math.min(least, tokens)
    lastMs = atMs
  }
  return Math.max(0, -least / perSecond)
}
