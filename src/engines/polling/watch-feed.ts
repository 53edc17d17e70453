import { closedError } from '../../cluster/store/command-store.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { AlthingError, asAlthingError } from '../../core/contracts/errors.ts'
import type { Watch, WatchRequest } from '../../core/contracts/store.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { problemOfWatch } from '../../cluster/store/watch-validation.ts'
import { type Calls, mayPass } from './calls.ts'
import type { ChangeNotices } from './change-notices.ts'
import type { HistoryLine } from './history-line.ts'
import { PolledWatch } from './polled-watch.ts'
import type { HistoryPage, ListenerEvents, ServerCommands, ServerConnection } from './server.ts'
import { ServerListener } from './server-listener.ts'

/** How often it is looked for changes of which no message told. */
const pollMs = 1_000
/** Of one reading. */
const attemptMs = 2_500
const maxWatches = 10_000
/** Watches that catch up in one reading. */
const groupSize = 256
const maxUntold = 3
/** How long a reading waits for the server to learn of new ranges. */
const followMs = 100
/** Each notice on the common channel prompts a reading. After so many in a row that found nothing, each is followed by a rest of some times its own length. */
const idle = { readings: 8, restFactor: 10, maxRestMs: 20 }
/** If so many more readings each skip several revisions, notifications only cost wake-ups. The feed then reads after each longest rest, without them. */
const flood = { readings: 4, revisions: 2 }

export interface WatchFeedParts {
  readonly calls: Calls<never, unknown>
  readonly connection: ServerConnection<never, unknown>
  readonly commands: Pick<ServerCommands<never, never, never, never>, 'history' | 'range'>
  readonly notices?: ChangeNotices | undefined
  readonly line: HistoryLine
}

/**
 * The watches of one client. One reading of the history serves all that are current, with the ranges they want, at each message and at least once a second; those that are behind read in groups until they are current. Nothing is told
 * that is not in the history, so whoever has read up to a revision has missed none before it; and what the server has lost since is told by a `resync`.
 */
export class WatchFeed {
  readonly #world: World
  readonly #calls: WatchFeedParts['calls']
  readonly #commands: WatchFeedParts['commands']
  readonly #line: HistoryLine
  readonly #storeName: string
  readonly #listener: ServerListener
  readonly #notices: ChangeNotices | undefined
  readonly #watches = new Set<PolledWatch>()
  /** All current watches have been given what there is up to here. */
  #published = 0
  /** When the server is next told the ranges. Never, until the client listens. */
  #followAtMs = Infinity
  #isFollowing = false
  #isRunning = false
  /** There may be something to do that the running round does not see. */
  #isWoken = false
  #wasTold = false
  /** Readings in a row that found what no message had told of. */
  #untold = 0
  #emptyReadings = 0
  #floodedReadings = 0
  #mute: ((isMuted: boolean) => void) | undefined
  #endRest: (() => void) | undefined
  #poll: Timer | undefined
  #failures = 0
  #isClosed = false

  constructor({ calls, connection, commands, notices, line }: WatchFeedParts) {
    this.#world = calls.world
    this.#calls = calls
    this.#commands = commands
    this.#line = line
    this.#storeName = connection.name
    this.#notices = notices
    const listen = (events: ListenerEvents) => notices?.listen(events) ?? connection.listen('changes', events)
    this.#listener = new ServerListener(this.#world, listen, {
      listening: (mute) => {
        this.#mute = mute
        this.#followAtMs = -Infinity
        this.#wake(true)
      },
      heard: () => this.#wake(true),
      broken: () => undefined,
    })
  }

  get isWatching(): boolean {
    return this.#watches.size > 0
  }

  /** `problem`: what this server has against the request. */
  add(request: WatchRequest, problem?: AlthingError): Watch {
    const watch = new PolledWatch(request, {
      resume: (each) => {
        if (each.state !== 'paused') return
        each.state = 'behind'
        this.#wake()
      },
      stop: (each) => this.#remove(each),
    })
    const refusal = this.#isClosed
      ? closedError()
      : (problemOfWatch(request) ?? problem ?? (this.#watches.size < maxWatches ? undefined : tooMany()))
    if (refusal !== undefined) {
      watch.stream.fail(refusal)
      return watch.stream
    }
    this.#watches.add(watch)
    if (request.fromRevision !== undefined) {
      this.#created(watch, request.fromRevision - 1, 'behind')
      const believed = this.#line.believedBefore(request.fromRevision - 1)
      if (believed !== undefined) watch.historyLost(believed)
    }
    this.#listener.start()
    if (this.#followAtMs < Infinity) this.#followAtMs = -Infinity
    this.#emptyReadings = 0
    this.#wake()
    return watch.stream
  }

  close(): void {
    this.#isClosed = true
    this.#failAll(closedError())
    this.#endRest?.()
    this.#listener.stop()
    this.#poll?.cancel()
  }

  #remove(watch: PolledWatch): void {
    this.#watches.delete(watch)
    if (this.#watches.size > 0) return
    this.#listener.stop()
    this.#followAtMs = Infinity
    this.#poll?.cancel()
  }

  #created(watch: PolledWatch, revision: number, state: 'behind' | 'current'): void {
    watch.nextRevision = revision + 1
    watch.state = state
    watch.lastPushMs = this.#world.clock.monotonicMs()
    watch.stream.push({ kind: 'created', revision })
  }

  /** `isTold`: by the server. */
  #wake(isTold = false): void {
    if (isTold) this.#wasTold = true
    else this.#endRest?.()
    this.#isWoken = true
    if (this.#isRunning || this.#isClosed || this.#watches.size === 0) return
    this.#isRunning = true
    this.#poll?.cancel()
    void this.#run()
  }

  async #run(): Promise<void> {
    let pauseMs = 0
    try {
      while (this.#isWoken && !this.#isClosed && this.#watches.size > 0) {
        this.#isWoken = false
        const startMs = this.#world.clock.monotonicMs()
        const before = this.#published
        await this.#round()
        const isMuted = this.#muteFlood(this.#published - before)
        this.#failures = 0
        if (isMuted) await this.#rest(Infinity)
        else if (this.#emptyReadings >= idle.readings)
          await this.#rest(this.#world.clock.monotonicMs() - startMs)
      }
      pauseMs = this.#nextPollMs()
    } catch (cause) {
      const error = asAlthingError(cause)
      if (!mayPass(error) && error.code !== 'timeout' && error.code !== 'internal') this.#failAll(error)
      if (!this.#isClosed)
        reportFailure(
          this.#world,
          "could not read the store's changes for its watches; retrying if the error is temporary",
          error,
        )
      pauseMs = this.#calls.retryMs(this.#failures++)
    }
    this.#isRunning = false
    if (this.#isClosed || this.#watches.size === 0) return
    this.#poll = this.#world.timers.after(pauseMs, () => this.#wake())
  }

  #muteFlood(revisions: number): boolean {
    const needed = this.#floodedReadings >= flood.readings ? 1 : flood.revisions
    const isFlooded = this.#emptyReadings >= idle.readings && revisions >= needed
    this.#floodedReadings = isFlooded ? this.#floodedReadings + 1 : 0
    const isMuted = this.#mute !== undefined && this.#floodedReadings >= flood.readings
    this.#mute?.(isMuted)
    if (isMuted) this.#wake(true)
    return isMuted
  }

  #rest(readingMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#world.timers.after(Math.min(idle.maxRestMs, idle.restFactor * readingMs), resolve)
      this.#endRest = () => {
        timer.cancel()
        resolve()
      }
    })
  }

  async #round(): Promise<void> {
    if (this.#world.clock.monotonicMs() >= this.#followAtMs && !this.#isFollowing) await this.#follow()
    await this.#start()
    const behind = [...this.#watches].filter(isBehind)
    while (behind.length > 0) await this.#catchUp(behind.splice(0, groupSize))
    await this.#readOn()
    this.#reportProgress()
  }

  /** A change that precedes the request for its notices is found by the reading that follows the request. */
  async #follow(): Promise<void> {
    this.#followAtMs = this.#world.clock.monotonicMs() + pollMs
    const asked = this.#notices?.follow([...this.#watches].map(({ request }) => request))
    if (asked === undefined) return
    let isLate = false
    this.#isFollowing = true
    const answered = asked
      .catch((error: unknown) => {
        if (!this.#isClosed)
          reportFailure(
            this.#world,
            'could not ask for change notifications; watches poll until it succeeds',
            error,
          )
      })
      .finally(() => {
        this.#isFollowing = false
        if (isLate) this.#wake()
      })
    await settledWithin(this.#world, answered, followMs, false)
    isLate = true
  }

  /** Those that wait to be told where the store is begin with the next revision. */
  async #start(): Promise<void> {
    const starting = [...this.#watches].filter((watch) => watch.state === 'starting')
    if (starting.length === 0) return
    const { newest } = await this.#readPage([], Number.MAX_SAFE_INTEGER, false)
    for (const watch of starting) this.#created(watch, newest, 'current')
    if (this.#published === 0) this.#published = newest
    // What was published before is no concern of theirs; what comes after is read by the next reading from where the others are.
  }

  async #catchUp(group: readonly PolledWatch[]): Promise<void> {
    for (let watches = group.filter(isBehind); watches.length > 0; watches = watches.filter(isBehind)) {
      const lost = watches.find(({ lostFrom }) => lostFrom !== undefined)
      if (lost?.lostFrom !== undefined) {
        await this.#resync(lost, lost.lostFrom)
        continue
      }
      const after = Math.min(...watches.map(({ nextRevision }) => nextRevision)) - 1
      const previous = watches.some((watch) => watch.wantsPrevious)
      const ranges = watches.map(({ request }) => request)
      const page = await this.#readPage(ranges, after, previous)
      if (watches.some(({ lostFrom }) => lostFrom !== undefined)) continue
      const compacted = watches.filter(
        (watch) => watch.nextRevision <= (watch.isNew ? page.compactRevision : page.purgedRevision),
      )
      for (const watch of compacted)
        await this.#resync(watch, watch.nextRevision, watch.isSlow ? 'slow' : 'compacted')
      if (compacted.length > 0) continue
      for (const watch of watches) {
        watch.isNew = false
        watch.deliver(page.events, page.upTo, this.#world.clock.monotonicMs())
        if (page.upTo < page.newest || watch.state !== 'behind') continue
        watch.state = 'current'
        watch.isSlow = false
        if (this.#published === 0) this.#published = page.newest
      }
    }
  }

  async #resync(watch: PolledWatch, fromRevision: number, reason?: 'slow' | 'compacted'): Promise<void> {
    const { key, end } = watch.request
    const range = end === undefined ? { key } : { key, end }
    const { revision, kvs } = await this.#commands.range(
      range,
      this.#calls.attempt(attemptMs),
      Number.MAX_SAFE_INTEGER,
    )
    watch.lostFrom = undefined
    watch.isNew = false
    watch.nextRevision = revision + 1
    watch.lastPushMs = this.#world.clock.monotonicMs()
    watch.push({ kind: 'resync', reason, fromRevision, revision, kvs })
  }

  /** The common reading, up to the newest revision. */
  async #readOn(): Promise<void> {
    for (;;) {
      const current = [...this.#watches].filter((watch) => watch.state === 'current')
      if (current.length === 0) {
        // Nobody is to be served from here: whoever is next comes from its own place.
        this.#published = 0
        return
      }
      const wasTold = this.#wasTold
      this.#wasTold = false
      const previous = current.some((watch) => watch.wantsPrevious)
      const ranges = current.map(({ request }) => request)
      const page = await this.#readPage(ranges, this.#published, previous)
      for (const watch of current) {
        this.#isWoken ||= watch.state === 'behind'
        if (watch.nextRevision > page.purgedRevision || watch.state !== 'current') continue
        watch.state = 'behind'
        this.#isWoken = true
      }
      const nowMs = this.#world.clock.monotonicMs()
      let hasFound = false
      for (const watch of current)
        if (watch.state === 'current' && watch.deliver(page.events, page.upTo, nowMs)) hasFound = true
      // After a loss it stands where the histories part.
      if (page.lostAfter === undefined) this.#published = Math.max(this.#published, page.upTo)
      this.#emptyReadings = wasTold && page.events.length === 0 ? this.#emptyReadings + 1 : 0
      this.#judgeListener(hasFound, wasTold || this.#wasTold)
      if (page.upTo >= page.newest) return
    }
  }

  /** A reading may be a little earlier than the message; it is not so again and again. */
  #judgeListener(hasFound: boolean, wasTold: boolean): void {
    if (wasTold) this.#untold = 0
    else if (hasFound && ++this.#untold >= maxUntold) {
      this.#untold = 0
      this.#listener.distrust()
    }
  }

  /** What the server has lost is noticed with the page: those who were told of it are set aside. */
  async #readPage(ranges: readonly WatchRequest[], after: number, previous: boolean): Promise<HistoryPage> {
    const { epoch } = this.#line
    const page = await this.#commands.history(
      { epoch, after, ranges, previous },
      this.#calls.attempt(attemptMs),
    )
    if (page.epoch !== undefined && page.epoch !== epoch) this.#movedTo(page.epoch, page.lostAfter)
    for (const [from, to] of page.gaps ?? [])
      for (const watch of this.#watches) if (watch.nextRevision <= to) watch.historyLost(from)
    this.#line.see(page.newest)
    return page
  }

  #movedTo(epoch: string, lostAfter: number | undefined): void {
    const hasLost = this.#line.move(epoch, lostAfter)
    if (lostAfter === undefined) return
    if (hasLost)
      this.#world.logger.log(
        'warn',
        'the server has lost changes that were already acknowledged or delivered to watchers; check its persistence and failover settings',
        {
          store: this.#storeName,
          lostAfter,
        },
      )
    for (const watch of this.#watches) watch.historyLost(lostAfter)
    this.#published = Math.min(this.#published, lostAfter)
    this.#isWoken = true
  }

  #reportProgress(): void {
    const nowMs = this.#world.clock.monotonicMs()
    for (const watch of this.#watches) {
      const { progressMs } = watch.request
      if (progressMs === undefined || watch.state !== 'current' || nowMs - watch.lastPushMs < progressMs)
        continue
      watch.lastPushMs = nowMs
      const revision = watch.nextRevision - 1
      watch.push({ kind: 'progress', revision })
    }
  }

  #nextPollMs(): number {
    let ms = pollMs
    const nowMs = this.#world.clock.monotonicMs()
    for (const { request, state, lastPushMs } of this.#watches) {
      if (request.progressMs === undefined || state !== 'current') continue
      ms = Math.min(ms, Math.max(10, lastPushMs + request.progressMs - nowMs))
    }
    return ms
  }

  #failAll(error: AlthingError): void {
    for (const watch of [...this.#watches]) watch.stream.fail(error)
  }
}

function isBehind(watch: PolledWatch): boolean {
  return watch.state === 'behind' && !watch.stream.isEnded
}

function tooMany(): AlthingError {
  return new AlthingError('overloaded', `there are ${maxWatches} watches, the most allowed for a client`, {
    details: { limit: maxWatches },
  })
}
