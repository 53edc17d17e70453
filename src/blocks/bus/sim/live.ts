// Simulates live streams. A producer writes a stream's chunks in an attempt. A producer with a higher fencing token
// replaces it, and followers then get a `reset` and the new attempt's chunks. Users are simulated server processes,
// which produce streams and relay them to browsers, while faults kill and pause them.
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'
import { BusService } from '../bus.ts'
import { livePrefix } from '../bus-keys.ts'
import type { LiveEvent, LiveOutput } from '../live/live-types.ts'
import { checkWriters, type NumberedChunk, problemOfEvent } from './live-rules.ts'

const retentionMs = 20_000
const maxBrowsers = 20
const appendAttempts = 4

/** A client that follows one stream. It outlives the processes, and resumes through whichever serves it next. */
interface Browser {
  readonly streamName: string
  shown: NumberedChunk[]
  lastEventId?: string
  /** The user that serves it now, named `PROCESS.RUN`. */
  servedBy?: string | undefined
}

export class LiveWorkload extends Workload {
  readonly leavesNothingUnder = [livePrefix]
  /** The lease of a stream that nobody writes any more expires after this time. */
  override readonly unrenewedMs = retentionMs
  readonly counts = { produced: 0, fenced: 0, resumed: 0, chunk: 0, reset: 0, interrupted: 0, end: 0 }
  readonly #browsers = new Set<Browser>()
  /** The producers that got `stale-token`. `judge` checks that a newer one had replaced each. */
  readonly #fencedProducers: { name: string; token: number }[] = []
  #streamCount = 0
  #lastToken = 0

  /** For the takeover test: leaves a stream open, which the next user must be able to produce after this one dies. */
  async take(user: User): Promise<void> {
    const live = new BusService(user).live('succession', { retention: retentionMs })
    await user.insisted(() => live.produce({}, ({ write }) => write(user.name), { end: false }))
  }

  /** A user's main loop. Each round produces the newest stream, at times against a rival, and serves two browsers. */
  async use(user: User): Promise<void> {
    await user.repeatWith(new BusService(user), async (bus) => {
      // If the count stays, this round competes for the stream of an earlier round or another user.
      if (user.random.chance(0.7)) this.#streamCount += 1
      const name = `s${this.#streamCount}`
      if (this.#browsers.size < maxBrowsers) this.#browsers.add({ streamName: name, shown: [] })
      const rival = user.random.chance(0.2) ? this.#produce(user, bus, name) : undefined
      await Promise.all([
        rival,
        user.random.chance(0.3) ? this.#appendParts(user, bus) : undefined,
        this.#produce(user, bus, name),
        this.#serveBrowser(user, bus),
        this.#serveBrowser(user, bus),
      ])
      await user.pause(100)
    })
  }

  override died(process: string): void {
    for (const browser of this.#browsers)
      if (browser.servedBy?.startsWith(`${process}.`)) browser.servedBy = undefined
  }

  override judge(): InvariantViolation | undefined {
    return checkWriters(this.stage.log, this.#fencedProducers)
  }

  /** Makes one attempt to write a stream. It may be replaced, lose its lease, or fail on purpose. */
  async #produce({ world, random }: User, bus: BusService, name: string): Promise<void> {
    const token = ++this.#lastToken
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
      const live = bus.live<NumberedChunk>(name, { retention: retentionMs })
      await live.produce({ token }, work)
      this.counts.produced += 1
    } catch (error) {
      const isPlannedFailure = error instanceof RangeError
      if (isAlthingError(error, 'stale-token')) {
        this.#fencedProducers.push({ name, token })
        this.counts.fenced += 1
      } else if (!isPlannedFailure && !isAlthingError(error, 'lost')) throw error
    }
  }

  /** Appends named parts to a new stream. Repeating a name must drop that part's old text, and append the new one. */
  async #appendParts(user: User, bus: BusService): Promise<void> {
    const live = bus.live<{ delta: string }>(`parts${++this.#lastToken}`, { retention: retentionMs })
    const textByPart = new Map<string, string>()
    try {
      for (let attempt = 1; attempt <= appendAttempts; attempt++) {
        const part = user.random.pick(['a', 'b', 'c'])
        const text = `${attempt}`.repeat(400)
        const deltas = [0, 100, 200, 300].map((at) => ({ delta: text.slice(at, at + 100) }))
        await live.produce({}, ({ write }) => deltas.forEach(write), { append: part })
        // Deleting first moves the part to the end of the map's order.
        textByPart.delete(part)
        textByPart.set(part, text)
      }
    } catch (error) {
      if (isAlthingError(error, 'stale-token'))
        user.violated('live-rules', `${live.name} refused its only producer`)
      else if (!isAlthingError(error, 'lost')) throw error
    }
    const snapshot = await user.insisted(() => live.read())
    const text = snapshot?.chunks.map(({ delta }) => delta).join('')
    // With fewer attempts, a fault has cut the loop short or the stream has expired, so the text is unknown.
    if (snapshot?.attempt === appendAttempts && text !== [...textByPart.values()].join(''))
      user.violated('live-rules', `${live.name} has lost or repeated a part`)
  }

  /** Relays events to an idle browser for a short time. The browser sometimes disconnects early, or reads slowly. */
  async #serveBrowser(user: User, bus: BusService): Promise<void> {
    const { world, random } = user
    const idle = [...this.#browsers].filter(({ servedBy }) => servedBy === undefined)
    if (idle.length === 0) return
    const browser = random.pick(idle)
    const { streamName, lastEventId: after } = browser
    browser.servedBy = user.name
    if (after !== undefined) this.counts.resumed += 1
    const leaving = new AbortController()
    const timer = world.timers.after(random.integer(100, 1_500), () => leaving.abort())
    for await (const event of bus.live<NumberedChunk>(streamName).follow({ after, signal: leaving.signal })) {
      this.#show(user, browser, event)
      if (random.chance(0.1)) break
      if (random.chance(0.1)) await pause(world, 200)
    }
    timer.cancel()
    browser.servedBy = undefined
    // A browser that got no event may give up, since its stream may never end.
    if (browser.lastEventId === after && random.chance(0.5)) this.#browsers.delete(browser)
  }

  /** Checks an event against the chunks that the browser shows, and applies it. */
  #show(user: User, browser: Browser, event: LiveEvent<NumberedChunk>): void {
    const problem = problemOfEvent(browser.shown, event)
    if (problem !== undefined) user.violated('live-rules', `${browser.streamName}: ${problem}`)
    this.counts[event.type] += 1
    browser.lastEventId = event.id
    if (event.type === 'reset') browser.shown = []
    if (event.type === 'chunk') browser.shown.push(event.data)
    if (event.type !== 'end') return
    this.#browsers.delete(browser)
    if (event.error === undefined) this.rounds += 1
  }
}
