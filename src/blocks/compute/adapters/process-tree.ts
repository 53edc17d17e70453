import { readdirSync, readFileSync } from 'node:fs'

export interface ProcessUse {
  /** Since its start. */
  readonly cpuMs: number
  /** Resident, without what it shares with other processes, such as the code of Node.js. */
  readonly memory: number
}

/** Linux counts processor time in hundredths of a second. */
const msPerTick = 10
/** Children of other threads than the first are rare, and dear to look for. */
const looksPerSearch = 20

/** Measures a process and its descendants in Linux's `/proc`. For one whose memory is at rest, a look reads one file. */
export class ProcessTree {
  readonly #pid: string
  readonly #children = new Map<string, ProcessTree>()
  #memory = 0
  #pages = ''
  #looks = 0

  constructor(pid: string) {
    this.#pid = pid
  }

  /** `undefined` when it is gone. */
  use(): ProcessUse | undefined {
    const stat = this.#read('stat')
    if (stat === '') return undefined
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    // Page faults and resident pages: neither memory nor children come without them.
    const pages = `${fields[7]} ${fields[8]} ${fields[21]}`
    const isSearch = ++this.#looks % looksPerSearch === 0
    if (pages !== this.#pages || isSearch) {
      this.#pages = pages
      this.#memory = Number(/^RssAnon:\s+(\d+)/m.exec(this.#read('status'))?.[1] ?? 0) * 1024
      this.#findChildren(isSearch ? this.#threads() : [this.#pid])
    }
    // Its own time and that of children that have ended, each as user and in the kernel.
    let cpuMs = fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks) * msPerTick, 0)
    let memory = this.#memory
    for (const [pid, child] of this.#children) {
      const use = child.use()
      if (use === undefined) this.#children.delete(pid)
      cpuMs += use?.cpuMs ?? 0
      memory += use?.memory ?? 0
    }
    return { cpuMs, memory }
  }

  #findChildren(threads: readonly string[]): void {
    for (const pid of threads.flatMap((thread) => this.#read(`task/${thread}/children`).match(/\d+/g) ?? []))
      if (!this.#children.has(pid)) this.#children.set(pid, new ProcessTree(pid))
  }

  #threads(): string[] {
    try {
      return readdirSync(`/proc/${this.#pid}/task`)
    } catch {
      return []
    }
  }

  /** Empty when the process or thread has ended. */
  #read(file: string): string {
    try {
      return readFileSync(`/proc/${this.#pid}/${file}`, 'utf8')
    } catch {
      return ''
    }
  }
}
