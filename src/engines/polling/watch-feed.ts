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

/** How often the feed polls for changes that no notification announced. */
const pollMs = 1_000
/** The timeout of one read. */
const attemptMs = 2_500
const maxWatches = 10_000
/** The most watches that catch up in one read. */
const groupSize = 256
/** After this many reads in a row found unannounced changes, the listener reconnects. */
const maxUnannouncedReads = 3
/** How long a read waits for the server to register new ranges. */
const followMs = 100
/**
 * Each notice on the channel that all clients share prompts a read, even if the change concerns others. After
 * `readings` empty reads in a row, the feed pauses after each read, for `restFactor` times its duration.
 */
const idle = { readings: 8, restFactor: 10, maxRestMs: 20 }
/**
 * If `readings` further reads each skip several revisions, notifications only cost wake-ups. The feed then mutes
 * them, and reads after each longest pause.
 */
const flood = { readings: 4, revisions: 2 }

export interface WatchFeedParts {
  readonly calls: Calls<never, unknown>
  readonly connection: ServerConnection<never, unknown>
  readonly commands: Pick<ServerCommands<never, never, never, never>, 'history' | 'range'>
  readonly notices?: ChangeNotices | undefined
  readonly seenHistory: HistoryLine
}

/**
 * Serves all watches of one client by reading the server's history. One shared read serves the watches that are
 * current. It runs at each notification, and at least once a second. Watches that are behind catch up in groups.
 * Events come only from the history, so none is skipped. If the server loses delivered events, a watch gets a
 * `resync`.
 */
export class WatchFeed {
  readonly #world: World
  readonly #calls: WatchFeedParts['calls']
  readonly #commands: WatchFeedParts['commands']
  readonly #seenHistory: HistoryLine
  readonly #storeName: string
  readonly #listener: ServerListener
  readonly #notices: ChangeNotices | undefined
  readonly #watches = new Set<PolledWatch>()
  /** All current watches have received their events up to this revision. */
  #published = 0
  /** When to send the watched ranges to the server next. It is `Infinity` until the client listens. */
  #followAtMs = Infinity
  #isFollowing = false
  #isRunning = false
  /** Whether there may be new work that the running round has not seen. */
  #isWoken = false
  #wasNotified = false
  /** The consecutive reads that found changes which no notification had announced. */
  #unannouncedReads = 0
  #emptyReadings = 0
  #floodedReadings = 0
  #mute: ((isMuted: boolean) => void) | undefined
  #endPause: (() => void) | undefined
  #poll: Timer | undefined
  #failures = 0
  #isClosed = false

  constructor({ calls, connection, commands, notices, seenHistory }: WatchFeedParts) {
    this.#world = calls.world
    this.#calls = calls
    this.#commands = commands
    this.#seenHistory = seenHistory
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

  /** Starts a watch. With `problem`, which is this server's objection to the request, the watch fails at once. */
  add(request: WatchRequest, problem?: AlthingError): Watch {
    const watch = new PolledWatch(request, {
      resume: (each) => {
        if (each.state !== 'paused') return
        each.state = 'behind'
        this.#wake()
      },
      stop: (each) => this.#remove(each),
    })
    const overload = this.#watches.size < maxWatches ? undefined : tooMany()
    const refusal = this.#isClosed ? closedError() : (problemOfWatch(request) ?? problem ?? overload)
    if (refusal !== undefined) {
      watch.stream.fail(refusal)
      return watch.stream
    }
    this.#watches.add(watch)
    if (request.fromRevision !== undefined) {
      this.#created(watch, request.fromRevision - 1, 'behind')
      const lastIntact = this.#seenHistory.lastIntactBefore(request.fromRevision - 1)
      if (lastIntact !== undefined) watch.historyLost(lastIntact)
    }
    this.#listener.start()
    const isListening = this.#followAtMs < Infinity
    if (isListening) this.#followAtMs = -Infinity
    this.#emptyReadings = 0
    this.#wake()
    return watch.stream
  }

  close(): void {
    this.#isClosed = true
    this.#failAll(closedError())
    this.#endPause?.()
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

  /** Starts another round. `isNotified` says that a notification from the server is the reason. */
  #wake(isNotified = false): void {
    if (isNotified) this.#wasNotified = true
    else this.#endPause?.()
    this.#isWoken = true
    if (this.#isRunning || this.#isClosed || this.#watches.size === 0) return
    this.#isRunning = true
    this.#poll?.cancel()
    void this.#run()
  }

  /** Runs rounds while there is work, and then schedules the next poll. */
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
        if (isMuted) await this.#pause(Infinity)
        else if (this.#emptyReadings >= idle.readings)
          await this.#pause(this.#world.clock.monotonicMs() - startMs)
      }
      pauseMs = this.#nextPollMs()
    } catch (cause) {
      const error = asAlthingError(cause)
      if (!mayPass(error) && error.code !== 'timeout' && error.code !== 'internal') this.#failAll(error)
      const message = "could not read the store's changes for its watches; retrying if the error is temporary"
      if (!this.#isClosed) reportFailure(this.#world, message, error)
      pauseMs = this.#calls.retryMs(this.#failures++)
    }
    this.#isRunning = false
    if (this.#isClosed || this.#watches.size === 0) return
    this.#poll = this.#world.timers.after(pauseMs, () => this.#wake())
  }

  /** Mutes notifications while other clients' writes flood the channel. `revisions` is the last round's advance. */
  #muteFlood(revisions: number): boolean {
    const needed = this.#floodedReadings >= flood.readings ? 1 : flood.revisions
    const isFlooded = this.#emptyReadings >= idle.readings && revisions >= needed
    this.#floodedReadings = isFlooded ? this.#floodedReadings + 1 : 0
    const isMuted = this.#mute !== undefined && this.#floodedReadings >= flood.readings
    this.#mute?.(isMuted)
    if (isMuted) this.#wake(true)
    return isMuted
  }

  /** Pauses in proportion to the duration of the last read. A wake-up other than a notification ends the pause. */
  #pause(readingMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#world.timers.after(Math.min(idle.maxRestMs, idle.restFactor * readingMs), resolve)
      this.#endPause = () => {
        timer.cancel()
        resolve()
      }
    })
  }

  /** One round: registers the ranges, starts new watches, lets others catch up, and then does the shared read. */
  async #round(): Promise<void> {
    if (this.#world.clock.monotonicMs() >= this.#followAtMs && !this.#isFollowing) await this.#follow()
    await this.#startNewWatches()
    const behind = [...this.#watches].filter(isBehind)
    while (behind.length > 0) await this.#catchUp(behind.splice(0, groupSize))
    await this.#readShared()
    this.#reportProgress()
  }

  /** Asks for notices about the watched ranges. The read that follows finds any change that preceded the request. */
  async #follow(): Promise<void> {
    this.#followAtMs = this.#world.clock.monotonicMs() + pollMs
    const following = this.#notices?.follow([...this.#watches].map(({ request }) => request))
    if (following === undefined) return
    let isLate = false
    this.#isFollowing = true
    const answered = following
      .catch((error: unknown) => {
        const message = 'could not ask for change notifications; watches poll until it succeeds'
        if (!this.#isClosed) reportFailure(this.#world, message, error)
      })
      .finally(() => {
        this.#isFollowing = false
        if (isLate) this.#wake()
      })
    await settledWithin(this.#world, answered, followMs, false)
    isLate = true
  }

  /** Starts new watches after the store's current revision. The shared read then skips older events for them. */
  async #startNewWatches(): Promise<void> {
    const starting = [...this.#watches].filter((watch) => watch.state === 'starting')
    if (starting.length === 0) return
    const { newest } = await this.#readPage([], Number.MAX_SAFE_INTEGER, false)
    for (const watch of starting) this.#created(watch, newest, 'current')
    if (this.#published === 0) this.#published = newest
  }

  /** Reads pages until each watch is current. A watch whose next events are lost or purged gets a resync instead. */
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
    const attempt = this.#calls.attempt(attemptMs)
    const { revision, kvs } = await this.#commands.range(range, attempt, Number.MAX_SAFE_INTEGER)
    watch.lostFrom = undefined
    watch.isNew = false
    watch.nextRevision = revision + 1
    watch.lastPushMs = this.#world.clock.monotonicMs()
    watch.push({ kind: 'resync', reason, fromRevision, revision, kvs })
  }

  /** Does the shared read for all current watches, up to the newest revision. */
  async #readShared(): Promise<void> {
    for (;;) {
      const current = [...this.#watches].filter((watch) => watch.state === 'current')
      if (current.length === 0) {
        // No watch is current. The next one to become current sets the position.
        this.#published = 0
        return
      }
      const wasNotified = this.#wasNotified
      this.#wasNotified = false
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
      // After a loss, the position stays where the two histories diverge.
      if (page.lostAfter === undefined) this.#published = Math.max(this.#published, page.upTo)
      this.#emptyReadings = wasNotified && page.events.length === 0 ? this.#emptyReadings + 1 : 0
      this.#checkListener(hasFound, wasNotified || this.#wasNotified)
      if (page.upTo >= page.newest) return
    }
  }

  /** Reconnects a listener that misses changes. A read may precede its notification once, but not repeatedly. */
  #checkListener(hasFound: boolean, wasNotified: boolean): void {
    if (wasNotified) this.#unannouncedReads = 0
    else if (hasFound && ++this.#unannouncedReads >= maxUnannouncedReads) {
      this.#unannouncedReads = 0
      this.#listener.distrust()
    }
  }

  /** Reads a page of the history. If the page reveals lost writes, the affected watches are marked for a resync. */
  async #readPage(ranges: readonly WatchRequest[], after: number, previous: boolean): Promise<HistoryPage> {
    const { epoch } = this.#seenHistory
    const attempt = this.#calls.attempt(attemptMs)
    const page = await this.#commands.history({ epoch, after, ranges, previous }, attempt)
    if (page.epoch !== undefined && page.epoch !== epoch) this.#movedTo(page.epoch, page.lostAfter)
    for (const [from, to] of page.gaps ?? [])
      for (const watch of this.#watches) if (watch.nextRevision <= to) watch.historyLost(from)
    this.#seenHistory.see(page.newest)
    return page
  }

  #movedTo(epoch: string, lostAfter: number | undefined): void {
    const hasLost = this.#seenHistory.move(epoch, lostAfter)
    if (lostAfter === undefined) return
    if (hasLost)
      this.#world.logger.log(
        'warn',
        'the server has lost changes that were already acknowledged or delivered to watchers; check its persistence and failover settings',
        { store: this.#storeName, lostAfter },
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
