import { readdirSync, readFileSync } from 'node:fs'

interface Stat {
  readonly pid: number
  readonly parent: number
  /** With that of the children that it has waited for. */
  readonly seconds: number
}

/** Wake-ups are those of main threads. Writes are system calls, to sockets and files alike. */
const counterNames = ['cpuSeconds', 'wakeUps', 'writeCalls', 'writtenBytes'] as const

type Counters = Readonly<Record<(typeof counterNames)[number], number>>

/** The counters are over all starts of the process. */
export interface Usage extends Counters {
  readonly kind: string
  readonly anonymousBytes: number
  /** With mapped files, which the system can take back. */
  readonly residentBytes: number
  readonly peakResidentBytes: number
}

export type Reading = ReadonlyMap<string, Usage>

/** Reads CPU time and memory from /proc. A process counts with its children, because workers run tasks in processes of their own. */
export class ProcessMeter {
  /** By name, then by process id. */
  readonly #counted = new Map<string, Map<number, Counters>>()

  /** Read once more just before a kill: what a process has used since the last reading is lost with it. */
  read(
    processes: readonly { readonly name: string; readonly kind: string; readonly pid?: number | undefined }[],
  ): Reading {
    const stats = allStats()
    const reading = new Map<string, Usage>()
    for (const { name, kind, pid } of processes) {
      const starts = this.#counted.get(name) ?? new Map<number, Counters>()
      this.#counted.set(name, starts)
      const tree = pid === undefined ? [] : treeOf(pid, stats)
      const total = (file: string, field: string): number =>
        sum(tree.map((each) => fieldOf(each.pid, file, field)))
      const now: Counters = {
        cpuSeconds: sum(tree.map((each) => each.seconds)),
        wakeUps: total('status', 'voluntary_ctxt_switches'),
        writeCalls: total('io', 'syscw'),
        writtenBytes: total('io', 'wchar'),
      }
      if (pid !== undefined)
        starts.set(
          pid,
          counters((each) => Math.max(starts.get(pid)?.[each] ?? 0, now[each])),
        )
      reading.set(name, {
        kind,
        anonymousBytes: 1_024 * total('status', 'RssAnon'),
        residentBytes: 1_024 * total('status', 'VmRSS'),
        peakResidentBytes: 1_024 * total('status', 'VmHWM'),
        ...counters((each) => sum([...starts.values()].map((start) => start[each]))),
      })
    }
    return reading
  }
}

/** `later`, with the counts since `earlier`. */
export function since(earlier: Reading, later: Reading): Reading {
  return new Map(
    [...later].map(([name, usage]) => [
      name,
      { ...usage, ...counters((each) => usage[each] - (earlier.get(name)?.[each] ?? 0)) },
    ]),
  )
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0)
}

function counters(count: (name: keyof Counters) => number): Counters {
  return Object.fromEntries(counterNames.map((name) => [name, count(name)])) as Counters
}

function fieldOf(pid: number, file: string, field: string): number {
  const text = attempt(() => readFileSync(`/proc/${pid}/${file}`, 'latin1')) ?? ''
  return Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(text)?.[1] ?? 0)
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
    // From field 3 on. Times are in hundredths of a second.
    const fields = text
      .slice(text.lastIndexOf(')') + 2)
      .split(' ')
      .map(Number)
    stats.set(Number(pid), {
      pid: Number(pid),
      parent: fields[1] as number,
      seconds: sum(fields.slice(11, 15)) / 100,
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
