import { readdirSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ThinkingStatus } from '../../../apps/agora/src/app/thinking/thinking.ts'
import type { Population } from '../../../apps/agora/src/load/population.ts'
import { agoraScript } from '../../../src/programs/command/cluster/agora-processes.ts'
import { freePorts } from '../../../src/server/free-ports.ts'
import { Supervisor } from '../../../src/programs/node/supervisor.ts'
import { lockHolder } from '../../../src/world/folder-lock.ts'
import { NodeLogger } from '../../../src/world/logger.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { embeddedRuntimeFlags } from '../../agora/field.ts'
import { ProcessMeter, sum } from '../../agora/process-meter.ts'
import { askFor, registerGuests } from './guests.ts'
import type { ProviderCounts, ScriptedProvider } from './scripted-provider.ts'
import { StoreAudit } from './store-audit.ts'

export interface ThinkingPlan {
  readonly population: Population
  readonly provider: ScriptedProvider
  readonly providerUrl: string
  readonly tokensPerMinute: number
  /** Timers that fall due each second. */
  readonly rate: number
  readonly seconds: number
  readonly kills: number
  /** They share the folder. */
  readonly processes: number
  readonly folder: string
}

export interface Steady extends ProviderCounts {
  readonly seconds: number
  readonly turns: number
  readonly cpuSeconds: number
  readonly peakBytes: number
  /** Ascending. */
  readonly guestWaitsMs: readonly number[]
}

export interface ThinkingResult {
  readonly creationMs: number
  readonly steady: Steady
  readonly failedTurns: number
  /** Agents that were due before the last kill, and did not wake. */
  readonly unwoken: number
  readonly audit: StoreAudit
  readonly diskBytes: number
}

/** Brings a turn to the input tokens of an activation in OASIS. */
const houseRules = 'Be kind to strangers, and say where your facts come from. '.repeat(58)
const maxWarmUpMs = 30_000
const killEveryMs = 10_000
/** The wait for late agents ends when none has woken for this long. */
const settleMs = 15_000

/** Agora's own workers on `file:`, with a mind for every agent. */
export class ThinkingRun {
  readonly #plan: ThinkingPlan
  readonly #supervisor: Supervisor
  readonly #meter = new ProcessMeter()
  readonly #data: string
  readonly #everyMs: number
  /** Each worker's address, by its name. */
  readonly #workers = new Map<string, string>()
  #onThinking = (): void => {}

  constructor(plan: ThinkingPlan) {
    const world = createNodeWorld({ dataFolder: plan.folder, logger: new NodeLogger('warn') })
    this.#plan = plan
    this.#supervisor = new Supervisor(world, path.join(plan.folder, 'logs'))
    this.#data = path.join(plan.folder, 'store')
    this.#everyMs = (1_000 * plan.population.agents) / plan.rate
  }

  /** Guests ask the first worker. */
  get #address(): string {
    return [...this.#workers.values()][0] as string
  }

  async run(): Promise<ThinkingResult> {
    try {
      const startMs = Date.now()
      await this.#create()
      const createdMs = Date.now()
      await registerGuests(this.#address)
      await sleep(Math.min(maxWarmUpMs, 250 * this.#plan.seconds))
      const steady = await this.#measure()
      const { killedMs, failedTurns: before } = await this.#kill()
      const unwoken = await this.#settle(createdMs, killedMs)
      const failedTurns = before + (await this.#status()).failedTurns
      const diskBytes = bytesIn(this.#data)
      await this.#supervisor.stop()
      say('reading the store')
      const audit = await new StoreAudit(killedMs).read(`file:${this.#data}`)
      return { creationMs: createdMs - startMs, steady, failedTurns, unwoken, audit, diskBytes }
    } finally {
      await this.#supervisor.stop()
    }
  }

  async #create(): Promise<void> {
    const { population, providerUrl, tokensPerMinute, folder, processes } = this.#plan
    const [agents, store, rules] = [
      `${population.agents}`,
      `file:${this.#data}`,
      path.join(folder, 'rules.txt'),
    ]
    say(`creating ${agents} agents`)
    const populate = { name: 'populate', kind: 'load', script: agoraScript('populate') } as const
    this.#supervisor.add({ ...populate, args: ['--store', store, '--agents', agents] })
    await this.#supervisor.exited(populate.name)
    if (this.#supervisor.lastFailure(populate.name) !== undefined) throw this.#stopped(populate.name)
    this.#supervisor.forget(populate.name)
    say('giving them minds')
    writeFileSync(rules, houseRules)
    const flags = {
      store,
      // A worker's death is noticed without its lease, so a short one would gain nothing.
      'actors-ttl': 30,
      features: 'none',
      traces: 'off',
      thinkers: agents,
      budget: tokensPerMinute,
      'think-every': this.#everyMs / 1_000,
      'house-rules': rules,
    }
    for (const [i, port] of (await freePorts(processes)).entries()) {
      const own = { id: `agora-${i + 1}`, listen: `127.0.0.1:${port}` }
      this.#workers.set(own.id, own.listen)
      this.#supervisor.add({
        name: own.id,
        kind: 'worker',
        script: agoraScript('worker'),
        args: [
          '--answers',
          ...Object.entries({ ...flags, ...own }).map(([flag, value]) => `--${flag}=${value}`),
        ],
        env: { AGORA_MODEL: `${providerUrl}#scripted` },
        runtimeFlags: embeddedRuntimeFlags(),
        onLine: (line) => line.startsWith('{"event":"thinking"') && this.#onThinking(),
      })
      await this.#untilThinking(own.id)
    }
  }

  async #measure(): Promise<Steady> {
    const { provider, population, seconds } = this.#plan
    say(`measuring for ${seconds} s`)
    const read = async () => {
      const { turns } = await this.#status()
      const usages = [...this.#meter.read(this.#supervisor.list())].filter(([name]) =>
        this.#workers.has(name),
      )
      const cpuSeconds = sum(usages.map(([, usage]) => usage.cpuSeconds))
      const peakResidentBytes = sum(usages.map(([, usage]) => usage.peakResidentBytes))
      return { ...provider.counts, turns, cpuSeconds, peakResidentBytes, seconds: performance.now() / 1_000 }
    }
    const first = await read()
    const [guestWaitsMs, last] = await Promise.all([
      askFor(seconds, this.#address, population),
      sleep(1_000 * seconds).then(read),
    ])
    const growth = Object.entries(last).map(([key, value]) => [key, value - first[key as keyof typeof first]])
    return { ...(Object.fromEntries(growth) as typeof last), peakBytes: last.peakResidentBytes, guestWaitsMs }
  }

  /** Each kill hits the worker that owns the folder. */
  async #kill(): Promise<{ readonly killedMs: number; readonly failedTurns: number }> {
    let [killedMs, failedTurns] = [0, 0]
    for (let kill = 1; kill <= this.#plan.kills; kill++) {
      say(`kill ${kill}`)
      const pid = await lockHolder(path.join(this.#data, 'store'))
      const name = this.#supervisor.list().find((each) => each.pid === pid)?.name as string
      failedTurns += (await this.#status([name])).failedTurns
      this.#supervisor.kill(name)
      await this.#supervisor.exited(name)
      killedMs = Date.now()
      this.#supervisor.start(name)
      await this.#untilThinking(name)
      await sleep(killEveryMs)
    }
    return { killedMs, failedTurns }
  }

  /** Waits for the agents that were due before the last kill. With a short period, all must wake after it. */
  async #settle(createdMs: number, killedMs: number): Promise<number> {
    const { provider, rate, population } = this.#plan
    const due = Math.floor((rate * (killedMs - createdMs)) / 1_000)
    const sinceMs = due >= population.agents ? killedMs : 0
    // The last agent is due first.
    const watched = provider.wokeMs.subarray(Math.max(0, population.agents - due))
    for (let before = Infinity; ;) {
      await sleep(settleMs)
      const late = watched.reduce((sum, ms) => sum + Number(ms <= sinceMs), 0)
      if (late === 0 || late === before) return late
      say(`waiting for ${late} late agents`)
      before = late
    }
  }

  /** The sum of these workers' counts. */
  async #status(names = [...this.#workers.keys()]): Promise<Pick<ThinkingStatus, 'turns' | 'failedTurns'>> {
    const all = await Promise.all(
      names.map(async (name) => {
        const reply = await fetch(`http://${this.#workers.get(name)}/thinking`)
        if (!reply.ok) throw new Error(`GET /thinking: ${await reply.text()}`)
        return (await reply.json()) as ThinkingStatus
      }),
    )
    return {
      turns: sum(all.map(({ turns }) => turns)),
      failedTurns: sum(all.map((each) => each.failedTurns)),
    }
  }

  #untilThinking(name: string): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#onThinking = resolve
      void this.#supervisor.exited(name).then(() => reject(this.#stopped(name)))
    })
  }

  #stopped(process: string): Error {
    return new Error(`${process} has stopped; see ${this.#supervisor.logFile(process)}`)
  }
}

function say(text: string): void {
  process.stderr.write(`${text} ...\n`)
}

/** Files may come and go meanwhile. */
function bytesIn(folder: string): number {
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  const blocks = files.map(
    (file) => statSync(path.join(folder, file), { throwIfNoEntry: false })?.blocks ?? 0,
  )
  return 512 * blocks.reduce((sum, each) => sum + each, 0)
}
