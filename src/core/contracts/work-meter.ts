// Counts requests, jobs, workflows and actor calls before sampling, so that rates and percentiles cover them all.
import type { Clock } from './world.ts'

export const workKinds = ['request', 'job', 'workflow', 'actor_call'] as const
export type WorkKind = (typeof workKinds)[number]

export interface WorkMeter {
  readonly clock: Pick<Clock, 'monotonicMs'>
  add(kind: WorkKind, name: string, durationMs: number, hasFailed: boolean): void
}

/** The meters of this process. Only the first one counts. */
const meters: WorkMeter[] = []

/** Adds a meter, and returns a function that removes it. */
export function addMeter(meter: WorkMeter): () => void {
  meters.push(meter)
  return () => {
    if (meters.includes(meter)) meters.splice(meters.indexOf(meter), 1)
  }
}

/** Returns the start time for {@link countSince}, or `undefined`, without reading a clock, while tracing is off. */
export function workStart(): number | undefined {
  return meters.length === 0 ? undefined : meters[0]?.clock.monotonicMs()
}

export function countWork(kind: WorkKind, name: string, durationMs: number, hasFailed: boolean): void {
  meters[0]?.add(kind, name, Math.max(0, durationMs), hasFailed)
}

export function countSince(
  startMs: number | undefined,
  kind: WorkKind,
  name: string,
  hasFailed: boolean,
): void {
  if (startMs !== undefined) countWork(kind, name, (workStart() ?? startMs) - startMs, hasFailed)
}

/** Runs and counts `work`, and returns its own promise. `isFailure` is for work that resolves with its errors. */
export function counted<T>(
  kind: WorkKind,
  name: string,
  work: () => T,
  isFailure?: (result: Awaited<T>) => boolean,
): T {
  const startMs = workStart()
  if (startMs === undefined) return work()
  const returned = (result: unknown): void =>
    countSince(startMs, kind, name, isFailure?.(result as Awaited<T>) === true)
  const threw = (): void => countSince(startMs, kind, name, true)
  try {
    const result = work()
    if (result instanceof Promise) result.then(returned, threw)
    else returned(result)
    return result
  } catch (error) {
    threw()
    throw error
  }
}
