import { setTimeout as sleep } from 'node:timers/promises'
import { type Althing, open, type Ending } from 'althing'

export interface Phase {
  /** Timers that fall due each second. */
  readonly rate: number
  readonly seconds: number
}

export interface PhaseResult {
  /** Turns that ended within the phase. */
  readonly turnsPerSecond: number
  /** From due to done. Infinite if over 1 % of the turns had not ended by the next phase. */
  readonly p99Ms: number
  readonly rssBytes: number
}

const answer = 'word '.repeat(250)
const hourMs = 3_600_000
/** Lets the turns of one phase end before the next begins. */
const gapMs = 3_000
const callers = 256

/** Agents that sleep until their timers start a turn. The turns of all phases go round the agents in order. */
export class SleepingAgents {
  readonly #url: string
  readonly #size: number
  readonly #phases: readonly Phase[]
  /** For each turn, counted from the start of the first phase. */
  readonly #dueMs: number[] = []
  readonly #doneMs: number[] = []
  #startMs = 0

  constructor(url: string, size: number, phases: readonly Phase[]) {
    this.#url = url
    this.#size = size
    this.#phases = phases
    let fromMs = 0
    for (const { rate, seconds } of phases) {
      for (let turn = 0; turn < rate * seconds; turn++) this.#dueMs.push(fromMs + (1_000 * turn) / rate)
      fromMs += 1_000 * seconds + gapMs
    }
  }

  async run(): Promise<PhaseResult[]> {
    await this.#populate()
    // A new host has no agent in memory.
    await using althing = await open(this.#url)
    await this.#host(althing)
    if (Date.now() > this.#startMs) throw new Error('the first timers fell due before all agents were made')
    const results: PhaseResult[] = []
    let [fromMs, first] = [0, 0]
    for (const { rate, seconds } of this.#phases) {
      const [untilMs, end] = [fromMs + 1_000 * seconds, first + rate * seconds]
      await sleep(this.#startMs + untilMs - Date.now())
      const rssBytes = process.memoryUsage.rss()
      await sleep(gapMs)
      const ended = this.#doneMs.filter((ms) => ms >= fromMs && ms < untilMs).length
      const lateMs = this.#dueMs
        .slice(first, end)
        .map((dueMs, n) => (this.#doneMs[first + n] ?? Infinity) - dueMs)
        .sort((a, b) => a - b)
      const p99Ms = lateMs[Math.floor(0.99 * lateMs.length)] as number
      results.push({ turnsPerSecond: ended / seconds, p99Ms, rssBytes })
      ;[fromMs, first] = [untilMs + gapMs, end]
    }
    await althing.drain()
    return results
  }

  /** A sample shows how long it will take, and so when the first timer may fall due. */
  async #populate(): Promise<void> {
    await using althing = await open(this.#url)
    const agents = await this.#host(althing)
    const restAll = async (count: number): Promise<void> => {
      let next = 0
      const caller = async (): Promise<void> => {
        for (let turn = next++; turn < count; turn = next++) await agents.call(`a${turn}`, 'rest', turn)
      }
      await Promise.all(Array.from({ length: callers }, caller))
    }
    const [sampleMs, sample] = [Date.now(), Math.ceil(this.#size / 10)]
    this.#startMs = sampleMs + hourMs
    await restAll(sample)
    this.#startMs = Date.now() + (1.2 * (Date.now() - sampleMs) * this.#size) / sample + 8_000
    await restAll(this.#size)
  }

  async #host({ actors, workflows }: Althing) {
    const turns = workflows.open(
      'turn',
      async (workflow) => {
        await workflow.step('model', () => 'search')
        await workflow.step('search', () => 'a post')
        return await workflow.step('model', () => answer)
      },
      { concurrency: 1_000 },
    )
    const timerOf = (turn: number) => ({ at: this.#startMs + (this.#dueMs[turn] ?? hourMs) })
    const agents = actors.open('agents', {
      state: { turn: 0, last: '' },
      targets: [turns],
      methods: {
        rest(self, turn: number) {
          self.set('turn', turn)
          self.timers.set('wake', timerOf(turn))
        },
        wake: (self) => self.startWorkflow(turns, null, { id: `${self.state.turn}`, onEnd: 'remember' }),
        remember: (self, { result }: Ending<string>) => {
          const { turn } = self.state
          if (result === answer) this.#doneMs[turn] = Date.now() - this.#startMs
          self.set('last', result?.slice(0, 200) ?? '')
          self.set('turn', turn + this.#size)
          self.timers.set('wake', timerOf(turn + this.#size))
        },
      },
    })
    await agents.host()
    return agents
  }
}
