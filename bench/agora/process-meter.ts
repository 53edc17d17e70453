import { readdirSync, readFileSync } from 'node:fs'
import type { ProcessStatus } from '../../src/server/supervisor.ts'

interface Stat {
  readonly parent: number
  /** With that of the children that it has waited for. */
  readonly seconds: number
  readonly residentBytes: number
}

export interface Usage {
  readonly kind: string
  /** Over all its starts. */
  readonly cpuSeconds: number
  readonly residentBytes: number
}

export type Reading = ReadonlyMap<string, Usage>

/** Reads CPU time and memory from /proc. A process counts with its children, because workers run tasks in processes of their own. */
export class ProcessMeter {
  /** By name, then by process id. */
  readonly #seconds = new Map<string, Map<number, number>>()

  /** Read once more just before a kill: what a process has used since the last reading is lost with it. */
  read(processes: readonly ProcessStatus[]): Reading {
    const stats = allStats()
    const reading = new Map<string, Usage>()
    for (const { name, kind, pid } of processes) {
      const starts = this.#seconds.get(name) ?? new Map<number, number>()
      this.#seconds.set(name, starts)
      const tree = pid === undefined ? [] : treeOf(pid, stats)
      if (pid !== undefined)
        starts.set(pid, Math.max(starts.get(pid) ?? 0, sum(tree.map((each) => each.seconds))))
      const residentBytes = sum(tree.map((each) => each.residentBytes))
      reading.set(name, { kind, cpuSeconds: sum([...starts.values()]), residentBytes })
    }
    return reading
  }
}

/** `later`, with the CPU time since `earlier`. */
export function since(earlier: Reading, later: Reading): Reading {
  return new Map(
    [...later].map(([name, usage]) => [
      name,
      { ...usage, cpuSeconds: usage.cpuSeconds - (earlier.get(name)?.cpuSeconds ?? 0) },
    ]),
  )
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0)
}

function treeOf(pid: number, stats: ReadonlyMap<number, Stat>): Stat[] {
  const children = [...stats].filter(([, { parent }]) => parent === pid)
  return [stats.get(pid) ?? [], ...children.map(([child]) => treeOf(child, stats))].flat()
}

function allStats(): Map<number, Stat> {
  const stats = new Map<number, Stat>()
  for (const pid of (attempt(() => readdirSync('/proc')) ?? []).filter((name) => /^\d+$/.test(name))) {
    const text = attempt(() => readFileSync(`/proc/${pid}/stat`, 'latin1'))
    if (text === undefined) continue
    // From field 3 on. Times are in hundredths of a second, and memory is in pages of 4 KiB.
    const fields = text
      .slice(text.lastIndexOf(')') + 2)
      .split(' ')
      .map(Number)
    stats.set(Number(pid), {
      parent: fields[1] as number,
      seconds: sum(fields.slice(11, 15)) / 100,
      residentBytes: (fields[21] as number) * 4_096,
    })
  }
  return stats
}

/** A process may end at any time, and not every system has /proc. */
function attempt<Result>(read: () => Result): Result | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}
