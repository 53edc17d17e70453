import { readFileSync } from 'node:fs'

interface Usage {
  readonly cpuPercent?: number | undefined
  readonly memoryBytes?: number | undefined
}

/** Linux counts CPU time in hundredths of a second. */
const tickMs = 10
/** Over a shorter time, one tick would count for too much. */
const sampleMsMin = 500

/** CPU and memory of other processes, from `/proc`. On systems without it, nothing is known. */
export class ProcessUsage {
  readonly #samples = new Map<string, Usage & { pid: number; ticks: number; atMs: number }>()

  of(name: string, pid: number | undefined): Usage {
    if (pid === undefined) return {}
    try {
      const { cpuPercent, memoryBytes } = this.#sample(name, pid)
      return { cpuPercent, memoryBytes }
    } catch {
      return {}
    }
  }

  #sample(name: string, pid: number): Usage {
    const atMs = performance.now()
    const kept = this.#samples.get(name)
    const before = kept?.pid === pid ? kept : undefined
    if (before !== undefined && atMs - before.atMs < sampleMsMin) return before
    // The fields after the name, which may hold spaces: proc_pid_stat(5).
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    const ticks = Number(fields[11]) + Number(fields[12])
    const kilobytes = /^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]
    const sample = {
      pid,
      ticks,
      atMs,
      cpuPercent: before && (100 * tickMs * (ticks - before.ticks)) / (atMs - before.atMs),
      memoryBytes: kilobytes === undefined ? undefined : Number(kilobytes) * 1_024,
    }
    this.#samples.set(name, sample)
    return sample
  }
}
