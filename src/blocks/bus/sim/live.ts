import { isAlthingError } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { insisted, repeatedly, type User } from '../../../testing/recipe-simulation/user.ts'
import { type CreateWorkload, Workload } from '../../../testing/recipe-simulation/workload.ts'
import { BusService } from '../bus.ts'
import { livePrefix } from '../bus-keys.ts'
import type { LiveEvent, LiveOutput } from '../live/live-types.ts'
import { checkWriters, type NumberedChunk, problemOfEvent } from './live-rules.ts'

const retention = 20_000

/** A client that outlives the processes, and resumes through whichever serves it next. */
interface Browser {
  readonly name: string
  shown: NumberedChunk[]
  after?: string
  through?: string | undefined
}

/** The simulation of live streams: users take over each other's, while browsers follow through changing processes. */
class LiveWorkload extends Workload {
  readonly leavesNothingUnder = [livePrefix]
  override readonly unrenewedMs = retention
  readonly counts = { produced: 0, fenced: 0, resumed: 0, chunk: 0, reset: 0, interrupted: 0, end: 0 }
  readonly #browsers = new Set<Browser>()
  readonly #refused: { name: string; token: number }[] = []
  #streams = 0
  #tokens = 0

  async take(user: User): Promise<void> {
    const live = new BusService(user).live('succession', { retention })
    await insisted(user, () => live.produce({}, ({ write }) => write(user.name), { end: false }))
  }

  async use(user: User): Promise<void> {
    await repeatedly(user, new BusService(user), async (bus) => {
      if (user.random.chance(0.7)) this.#streams += 1
      const name = `s${this.#streams}`
      if (this.#browsers.size < 20) this.#browsers.add({ name, shown: [] })
      const rival = user.random.chance(0.2) ? this.#produce(user, bus, name) : undefined
      await Promise.all([
        rival,
        user.random.chance(0.3) ? this.#append(user, bus) : undefined,
        this.#produce(user, bus, name),
        this.#serve(user, bus),
        this.#serve(user, bus),
      ])
      await pause(user.world, 100)
    })
  }

  override died(user: string): void {
    for (const browser of this.#browsers)
      if (browser.through?.startsWith(`${user}.`)) browser.through = undefined
  }

  override judge(): InvariantViolation | undefined {
    return checkWriters(this.stage.log, this.#refused)
  }

  async #produce({ world, random }: User, bus: BusService, name: string): Promise<void> {
    const token = ++this.#tokens
    const count = random.integer(1, 12)
    const work = async ({ write }: LiveOutput<NumberedChunk>): Promise<void> => {
      for (let index = 0; index < count; index++) {
        write({ token, index, count, padding: 'x'.repeat(random.integer(0, 300)) })
        await pause(world, random.exponential(60))
        if (random.chance(0.02)) throw new RangeError("simulated failure of a live stream's producer")
      }
    }
    try {
      await pause(world, random.exponential(100))
      const live = bus.live<NumberedChunk>(name, { retention })
      await live.produce({ token }, work)
      this.counts.produced += 1
    } catch (error) {
      if (isAlthingError(error, 'stale-token')) {
        this.#refused.push({ name, token })
        this.counts.fenced += 1
      } else if (!(error instanceof RangeError) && !isAlthingError(error, 'lost')) throw error
    }
  }

  /** Appends parts in order, some of them repeatedly. The stream must end with the last attempt of each. */
  async #append(user: User, bus: BusService): Promise<void> {
    const live = bus.live<{ delta: string }>(`parts${++this.#tokens}`, { retention })
    const wanted = new Map<string, string>()
    try {
      for (let attempt = 1; attempt <= 4; attempt++) {
        const append = user.random.pick(['a', 'b', 'c'])
        const text = `${attempt}`.repeat(400)
        const deltas = [0, 100, 200, 300].map((at) => ({ delta: text.slice(at, at + 100) }))
        await live.produce({}, ({ write }) => deltas.forEach(write), { append })
        wanted.delete(append)
        wanted.set(append, text)
      }
    } catch (error) {
      if (isAlthingError(error, 'stale-token'))
        user.observations.violated('live-rules', `${live.name} refused its only producer`)
      else if (!isAlthingError(error, 'lost')) throw error
    }
    const found = await insisted(user, () => live.read())
    const text = found?.chunks.map(({ delta }) => delta).join('')
    if (found?.attempt === 4 && text !== [...wanted.values()].join(''))
      user.observations.violated('live-rules', `${live.name} has lost or repeated a part`)
  }

  async #serve(user: User, bus: BusService): Promise<void> {
    const { world, random } = user
    const idle = [...this.#browsers].filter(({ through }) => through === undefined)
    if (idle.length === 0) return
    const browser = random.pick(idle)
    const { name, after } = browser
    browser.through = user.name
    if (after !== undefined) this.counts.resumed += 1
    const leaving = new AbortController()
    const timer = world.timers.after(random.integer(100, 1_500), () => leaving.abort())
    for await (const event of bus.live<NumberedChunk>(name).follow({ after, signal: leaving.signal })) {
      this.#show(user, browser, event)
      if (random.chance(0.1)) break
      if (random.chance(0.1)) await pause(world, 200)
    }
    timer.cancel()
    browser.through = undefined
    if (browser.after === after && random.chance(0.5)) this.#browsers.delete(browser)
  }

  #show(user: User, browser: Browser, event: LiveEvent<NumberedChunk>): void {
    const problem = problemOfEvent(browser.shown, event)
    if (problem !== undefined) user.observations.violated('live-rules', `${browser.name}: ${problem}`)
    this.counts[event.type] += 1
    browser.after = event.id
    if (event.type === 'reset') browser.shown = []
    if (event.type === 'chunk') browser.shown.push(event.data)
    if (event.type !== 'end') return
    this.#browsers.delete(browser)
    if (event.error === undefined) this.rounds += 1
  }
}

export const createWorkload: CreateWorkload = (stage) => new LiveWorkload(stage)
