import { open } from 'althing'
import { prefixRange } from '../../../src/core/base/bytes.ts'
import { Child, fixture } from '../support/child.ts'
import { eventually, Hopeless } from '../support/eventually.ts'
import { effectPrefix, type Step, steps, stormQueue } from './job-steps.ts'

const serverKills = 3

export interface JobStormOptions {
  /** Jobs to acknowledge at least. */
  readonly jobs: number
  /** Kills at each step at least. */
  readonly kills: number
  /** Processes at a time that add jobs and die. With more than one, a further worker lives through all of it. */
  readonly places: number
  /** Kills a server and starts it again. It is called `serverKills` times, while jobs are added and done. */
  readonly killServer?: () => Promise<void>
  /** The client secret and token of a secured cluster. */
  readonly env?: Readonly<Record<string, string>>
  readonly report?: (line: string) => void
}

export interface JobStormReport {
  readonly acknowledged: number
  /** Jobs that were done: of those that nobody was told of, some too. */
  readonly done: number
  readonly kills: Readonly<Record<string, number>>
  readonly seconds: number
  /** Acknowledged, and not done. */
  readonly lost: readonly string[]
  /** Their writes are in the store more than once. */
  readonly doubled: readonly string[]
  /** Neither done nor waiting any more. */
  readonly dead: number
}

/** Each acknowledged job was done once. */
export function isSound({ lost, doubled, dead }: JobStormReport): boolean {
  return lost.length + doubled.length + dead === 0
}

export function formatJobStorm(report: JobStormReport): string {
  const { acknowledged, done, kills, seconds, lost, doubled, dead } = report
  const killed = Object.values(kills).reduce((sum, each) => sum + each, 0)
  return [
    `${acknowledged} jobs acknowledged, ${done} done, in ${Math.round(seconds)} s`,
    `${killed} processes killed: ${Object.entries(kills)
      .map(([step, times]) => `${step} ${times}`)
      .join(', ')}`,
    `${lost.length} lost, ${doubled.length} done twice, ${dead} dead`,
    ...[...lost, ...doubled].slice(0, 20),
    '',
  ].join('\n')
}

/** Has jobs done by processes that kill themselves at each step of a job's life, and counts what became of them. */
export async function jobStorm(url: string, options: JobStormOptions): Promise<JobStormReport> {
  const storm = new JobStorm(url, options)
  return await storm.run()
}

class JobStorm {
  readonly #url: string
  readonly #options: JobStormOptions
  readonly #acknowledged = new Set<string>()
  readonly #kills = new Map<Step, number>(steps.map((step) => [step, 0]))
  /** With the number of their lines that were read. */
  readonly #living = new Map<Child, number>()
  #isOver = false
  #started = 0
  /** Of a process that ended in another way than by its own kill. */
  #errors: string | undefined

  constructor(url: string, options: JobStormOptions) {
    this.#url = url
    this.#options = options
  }

  async run(): Promise<JobStormReport> {
    const beganMs = performance.now()
    const { places, jobs, kills, report = () => undefined } = this.#options
    const all = Array.from({ length: places }, () => this.#place())
    const survivor = places > 1 ? this.#start('none') : undefined
    await this.#killServers()
    let told = 0
    await eventually(
      `${jobs} jobs are acknowledged, and processes killed at each step`,
      () => {
        if (this.#acknowledgedSoFar() >= told + jobs / 10) {
          told = this.#acknowledged.size
          report(`${told} jobs acknowledged, ${this.#sumOfKills()} processes killed`)
        }
        return this.#acknowledged.size >= jobs && Math.min(...this.#kills.values()) >= kills
      },
      Infinity,
    )
    this.#isOver = true
    await Promise.all(
      [...this.#living.keys()].filter((child) => child !== survivor).map((child) => child.kill()),
    )
    await Promise.all(all)
    const last = survivor ?? this.#start('none')
    last.say('finish')
    await eventually('every job has ended', () => last.lines.includes('empty'))
    await last.kill()
    return { ...(await this.#judged()), seconds: (performance.now() - beganMs) / 1_000 }
  }

  async #killServers(): Promise<void> {
    const { killServer, jobs } = this.#options
    if (killServer === undefined) return
    for (let kill = 0; kill <= serverKills; kill++) {
      if (kill > 0) await killServer()
      const wanted = this.#acknowledgedSoFar() + jobs / (serverKills + 1)
      await eventually('more jobs are acknowledged', () => this.#acknowledgedSoFar() >= wanted, Infinity)
    }
  }

  #acknowledgedSoFar(): number {
    if (this.#errors !== undefined) throw new Hopeless(this.#errors)
    for (const child of this.#living.keys()) this.#read(child)
    return this.#acknowledged.size
  }

  #sumOfKills(): number {
    return [...this.#kills.values()].reduce((sum, each) => sum + each, 0)
  }

  /** One process after the other. */
  async #place(): Promise<void> {
    while (!this.#isOver) {
      const rarest = [...this.#kills].toSorted((a, b) => a[1] - b[1])
      const [step] = rarest[this.#started % Math.min(3, rarest.length)] as [Step, number]
      const child = this.#start(step)
      const { signal } = await child.ended
      if (signal !== 'SIGKILL') this.#errors = `a process ended by itself:\n${child.errors}`
      this.#read(child)
      this.#living.delete(child)
    }
  }

  #start(step: Step | 'none'): Child {
    // The more jobs, the longer a process lives: most of a long run is work, not beginning anew.
    const { jobs } = this.#options
    const times =
      1 + Math.ceil(((this.#started * 7) % Math.min(20, Math.ceil(jobs / 100))) * Math.max(1, jobs / 10_000))
    this.#started += 1
    const child = Child.script(fixture('job-worker'), [this.#url, step, String(times)], {
      env: this.#options.env,
    })
    this.#living.set(child, 0)
    return child
  }

  #read(child: Child): void {
    const lines = child.lines.slice(this.#living.get(child))
    this.#living.set(child, child.lines.length)
    for (const line of lines) {
      const { added = [], killedAt } = said(line)
      for (const id of added) this.#acknowledged.add(id)
      if (killedAt !== undefined) this.#kills.set(killedAt, (this.#kills.get(killedAt) ?? 0) + 1)
    }
  }

  async #judged(): Promise<Omit<JobStormReport, 'seconds'>> {
    const { ALTHING_SECRET: secret, ALTHING_TOKEN: token } = this.#options.env ?? {}
    await using althing = await open(this.#url, { secret, token })
    const summary = (await althing.queues.overview.list()).find(({ name }) => name === stormQueue)
    const versions = new Map<string, number>()
    let { key, end } = prefixRange(effectPrefix)
    for (let more = true; more;) {
      const page = await althing.raw.range({ key, end, limit: 10_000 })
      for (const kv of page.kvs) versions.set(kv.key.slice(effectPrefix.length), kv.version)
      more = page.more
      key = `${page.kvs.at(-1)?.key}\0`
    }
    return {
      acknowledged: this.#acknowledged.size,
      done: versions.size,
      kills: Object.fromEntries(this.#kills),
      lost: [...this.#acknowledged].filter((id) => !versions.has(id)),
      doubled: [...versions].filter(([, version]) => version > 1).map(([id]) => id),
      dead: summary?.dead ?? Number.NaN,
    }
  }
}

function said(line: string): { readonly added?: readonly string[]; readonly killedAt?: Step } {
  try {
    return JSON.parse(line) as ReturnType<typeof said>
  } catch {
    // The kill has cut it: nobody was told what is in it.
    return {}
  }
}
