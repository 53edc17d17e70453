import { readFileSync } from 'node:fs'
import type { Profiler } from 'node:inspector'
import path from 'node:path'

/** A time in which the event loop ran no timer. */
export interface Stall {
  /** On the clock of CPU profiles. */
  readonly fromUs: number
  readonly ms: number
  /** The parts that the main thread spent on a core, and waiting for one. It was blocked for the rest. */
  readonly runningMs: number
  readonly queuedMs: number
}

export const stallMs = 20
const tickMs = 5

/** Returns the way to stop. Linux only. The timer costs CPU time, so it runs only beside the profiler. */
export function recordStalls(): () => Stall[] {
  const read = () => {
    const [runningNs = 0, queuedNs = 0] = readFileSync('/proc/thread-self/schedstat', 'latin1')
      .split(' ')
      .map(Number)
    return { atUs: Number(process.hrtime.bigint() / 1_000n), runningNs, queuedNs }
  }
  const stalls: Stall[] = []
  let last = read()
  const timer = setInterval(() => {
    const now = read()
    const ms = (now.atUs - last.atUs) / 1_000
    const [runningMs, queuedMs] = [
      (now.runningNs - last.runningNs) / 1e6,
      (now.queuedNs - last.queuedNs) / 1e6,
    ]
    if (ms > stallMs) stalls.push({ fromUs: last.atUs, ms, runningMs, queuedMs })
    last = now
  }, tickMs).unref()
  return () => {
    clearInterval(timer)
    return stalls
  }
}

/** A stall's cause is the lack of a core, or else the innermost call that was running for over half of it. */
export function explain(
  stalls: readonly Stall[],
  profile: Profiler.Profile,
): (Stall & { readonly cause: string })[] {
  const { nodes, samples = [], timeDeltas = [] } = profile
  const byId = new Map(nodes.map((node) => [node.id, node]))
  const parents = new Map(
    nodes.flatMap(({ id, children = [] }) => children.map((child) => [child, id] as const)),
  )
  let [next, atUs] = [0, profile.startTime]
  return stalls.map((stall) => {
    const spentUs = new Map<number, number>()
    for (
      ;
      next < samples.length && atUs + (timeDeltas[next] as number) <= stall.fromUs + 1_000 * stall.ms;
      next++
    ) {
      atUs += timeDeltas[next] as number
      const us = Math.min(timeDeltas[next] as number, atUs - stall.fromUs)
      for (let id = samples[next]; us > 0 && id !== undefined; id = parents.get(id))
        spentUs.set(id, (spentUs.get(id) ?? 0) + us)
    }
    if (stall.ms - stall.queuedMs <= stallMs) return { ...stall, cause: 'waiting for a core' }
    let cause = 'many short tasks'
    for (let node = nodes[0]; node !== undefined;) {
      node = byId.get(node.children?.find((id) => (spentUs.get(id) ?? 0) > 500 * stall.ms) ?? -1)
      if (node === undefined || node.callFrame.url.startsWith('node:')) continue
      cause = `${node.callFrame.functionName} ${path.basename(node.callFrame.url)}`.trim() || cause
    }
    return { ...stall, cause }
  })
}
