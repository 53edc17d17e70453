import { actorKeys } from '../actor-keys.ts'
import { actorLimits } from '../actor-parts.ts'
import { ActorService } from '../actor-service.ts'
import type { ActorContext } from '../actor-types.ts'
import type { ActorQueue } from '../effect-types.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { asAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import { ActorJournals, journalPrefix, type JournalState, type JournalView } from './actor-journals.ts'
import { replayParked, SlowTell } from './slow-tell.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'
import { epochMs } from '../../../testing/world/simulated-clock.ts'

interface Change {
  readonly number: number
  /** The method waits this long between reading its state and changing it. */
  readonly waitMs: number
  /** If true, the method throws after its changes. */
  readonly fails: boolean
  readonly tell?: { readonly id: string; readonly change: Change }
  /** Replaces a timer of the same name that must never fire. */
  readonly timer?: { readonly atMs: number; readonly change: Change; readonly replaced: Change }
  readonly addsJob: boolean
}

type Self = ActorContext<JournalState>
type Journals = ReturnType<ActorWorkload['open']>

const keys = actorKeys('journals')
const pending = ['mail', 'due', 'timers', 'outbox'].map((family) => `${keys.root}${family}/`)
const ids = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
/** Well within the minute for which a key is remembered. */
const maxRepeatMs = 25_000
/** Once all faults have ended, tells arrive within this time. */
const maxToldMs = 12_000

/** The simulation of actors: hosts come, go and die, while users change and read actors that send each other tells. */
export class ActorWorkload extends Workload {
  readonly leavesNothingUnder = [keys.live, keys.metrics, keys.gates, keys.receipts, ...pending]
  override readonly takeOverMs = this.stage.configuration.ttlMs + 1_500
  override readonly unrenewedMs = actorLimits.receiptMs
  readonly counts = {
    wakes: 0,
    moves: 0,
    tells: 0,
    timers: 0,
    jobs: 0,
    slow: 0,
    repeats: 0,
    awaitedTells: 0,
    slowTells: 0,
    unanswered: 0,
    thrown: 0,
    hostsClosed: 0,
  }
  readonly #journals = new ActorJournals(this.stage)
  readonly #partitions = this.stage.random('partitions').pick([1, 3, 8])
  /** A minute needs only receipts. The default of a day would outlast the run. */
  readonly #keepKeysFor = this.stage.random('keys').pick(['60s', '61s'])
  /** For each actor, the host that has answered under the highest token. */
  readonly #newest = new Map<string, { readonly token: number; readonly user: string }>()
  /** For each change that adds a job: the id under which the queue has received it. */
  readonly #jobs = new Map<number, string | undefined>()
  /** Only some runs have one, since it makes a run a minute longer. */
  readonly #slowTell = this.stage.random('slow').chance(0.25) ? new SlowTell() : undefined
  #lastNumber = 0

  /** Hosts all actors at the end of a run, until no tell, timer or effect is pending. */
  async take(user: User): Promise<void> {
    const actors = await this.#serveAll(user)
    const endMs = user.nowMs() + maxToldMs
    const hasKeys = (prefix: string): boolean =>
      this.stage.log.model.range({ ...prefixRange(prefix), countOnly: true }).count > 0
    do {
      // Timers follow the host's clock, which a fault may have set back by hours.
      const behindMs = epochMs + user.nowMs() - user.world.clock.wallMs()
      if (behindMs > 500) await Promise.all(ids.map((id) => user.tried(() => actors.skipTime(id, behindMs))))
      await user.pause(100)
      if (this.#journals.hasParked) await replayParked(user, actors)
    } while (pending.some(hasKeys) && user.nowMs() < endMs)
  }

  override async observe(user: User): Promise<void> {
    if (this.#slowTell === undefined || !user.name.includes('observer1')) return
    await this.#slowTell.run(user)
    this.counts.slowTells++
  }

  override async takeOver(user: User): Promise<void> {
    const actors = await this.#serveAll(user)
    while (ids.some((id) => this.#newest.get(id)?.user !== user.name))
      await Promise.all([user.pause(50), ...ids.map((id) => this.#read(user, actors, id))])
  }

  async use(user: User): Promise<void> {
    const service = new ActorService(user)
    const actors = this.open(service, user)
    const callers = Array.from({ length: 2 }, () => this.#keepCalling(user, actors))
    await Promise.all([this.#keepHosting(user, actors), ...callers])
    await service.close()
  }

  /** A slow tell that begins again at the last fault needs more time than the observers get to end. */
  override hasConverged(): boolean {
    const calmMs = this.stage.nowMs() - 1_000 * this.stage.configuration.seconds
    return this.#slowTell === undefined || this.counts.slowTells > 0 || calmMs > 45_000
  }

  override look(): void {
    this.#journals.follow()
  }

  override judge(): InvariantViolation | undefined {
    for (const [change, id] of this.#jobs)
      if (id === undefined && this.#journals.isStored(change))
        return new InvariantViolation(
          'effects-arrive',
          `an actor's state change ${change} was stored, but the job that it enqueued never reached the queue`,
        )
    const [owed] = this.#journals.owed
    if (owed === undefined) return undefined
    return new InvariantViolation(
      'tells-arrive',
      `the message ${owed} was sent with tell(), but the receiving actor never processed it`,
    )
  }

  open(service: ActorService, user: User) {
    const state: JournalState = { journal: [], head: { length: 0, token: 0 } }
    const queue = this.#queueOf(user)
    return service.open('journals', {
      targets: [queue],
      readOnly: ['peek'],
      keepKeysFor: this.#keepKeysFor,
      backoff: 50,
      state,
      prefix: journalPrefix,
      partitions: this.#partitions,
      wake: async () => {
        this.counts.wakes++
        if (user.random.chance(0.2)) await user.pause(user.random.exponential(20))
        return undefined
      },
      methods: {
        read: (self: Self) => this.#viewOf(user, self),
        peek: (self: Self) => this.#viewOf(user, self),
        tail: async (self: Self) => {
          const list = self.list<number>('journal')
          return { length: await list.length(), last: (await list.at(-1)) ?? 0 }
        },
        change: (self: Self, change: Change) => {
          const { journal } = self.state
          this.#viewOf(user, self)
          if (user.random.chance(0.01)) this.#strikeSoon(user)
          if (change.addsJob) self.addJob(queue, change.number)
          if (change.waitMs === 0) return applyChange(self, journal, change)
          const wait = () => user.pause(change.waitMs)
          return this.attempt(user, `a method of ${self.id}`, self.signal, wait).then(() =>
            applyChange(self, journal, change),
          )
        },
      },
    })
  }

  /** Checks what the outbox hands over, and sometimes fails after it has taken a job. */
  #queueOf(user: User): ActorQueue<number> {
    const add = async (change: number, { id }: { id?: string } = {}): Promise<void> => {
      if (!this.#journals.isStored(change))
        user.violated('effects-follow-commit', `change ${change} added a job, and is not stored`)
      if ((this.#jobs.get(change) ?? id) !== id)
        user.violated('effects-once', `change ${change} added its job under two ids`)
      this.#jobs.set(change, id)
      this.counts.jobs++
      if (user.random.chance(0.1)) throw refusal('unavailable', 'simulated failure: the queue did not answer')
    }
    return { name: 'jobs', add }
  }

  async #serveAll(user: User): Promise<Journals> {
    const actors = this.open(new ActorService(user), user)
    await user.insisted(() => actors.host({ ttl: user.ttlMs }))
    await Promise.all(ids.map((id) => this.#read(user, actors, id)))
    return actors
  }

  async #keepHosting(user: User, actors: Journals): Promise<void> {
    const { random, configuration } = user
    await user.repeat(async () => {
      const host = await user.tried(() =>
        actors.host({ ttl: user.ttlMs, idle: random.pick([200, 60_000]), maxAwake: random.pick([2, 1_000]) }),
      )
      const endMs = user.nowMs() + random.exponential(4 * configuration.holdMsMean)
      while (host !== undefined && user.nowMs() < endMs && !user.isStopping()) await user.pause(100)
      await host?.close()
      this.counts.hostsClosed++
    })
  }

  async #keepCalling(user: User, actors: Journals): Promise<void> {
    const { random } = user
    await user.repeat(async () => {
      // A burst meets at few actors, so that reads see changes that are not stored yet.
      const some = [random.pick(ids), random.pick(ids)]
      const calls = Array.from({ length: random.pick([1, 2, 6]) }, () =>
        random.chance(0.4)
          ? this.#read(user, actors, random.pick(some), random.pick(['read', 'peek', 'tail'] as const))
          : this.#change(user, actors, random.pick(some)),
      )
      await Promise.all(calls)
      if (random.chance(0.15)) await this.#tellAndGoOn(user, actors, random.pick(some))
      await user.pause(60)
    })
  }

  async #read(
    user: User,
    actors: Journals,
    id: string,
    method: 'read' | 'peek' | 'tail' = 'read',
  ): Promise<void> {
    const before = this.#journals.lengthOf(id)
    const view = await user.tried(() => actors.call(id, method, undefined, { timeout: 5_000 }))
    if (view !== undefined) this.#journals.checkAnswer(id, view, before)
  }

  /** Awaits a tell, and then sends the same actor another change. */
  async #tellAndGoOn(user: User, actors: Journals, id: string): Promise<void> {
    const earlier = this.#plainChange()
    const later = this.#plainChange()
    if (!(await user.succeeded(() => actors.tell(id, 'change', earlier)))) return
    this.counts.awaitedTells++
    this.#journals.noteAwaitedTell(earlier.number, later.number)
    if (user.random.chance(0.3)) await user.tried(() => actors.tell(id, 'change', later))
    else await user.tried(() => actors.call(id, 'change', later, { timeout: 5_000 }))
  }

  /** Calls an actor with a change. If the call has a key, it is sometimes repeated, whatever its outcome. */
  async #change(user: User, actors: Journals, id: string): Promise<void> {
    const { random } = user
    const change = this.#drawChange(user)
    const key = random.chance(0.4) ? `key${change.number}` : undefined
    const options = { timeout: random.pick([300, 5_000, 5_000]), ...(key !== undefined && { key }) }
    const beganMs = user.nowMs()
    const call = (): Promise<JournalView> =>
      actors.call(id, 'change', change, options).catch((error: unknown) => {
        const { code, outcome } = asAlthingError(error)
        this.counts[code === 'conflict' ? 'thrown' : 'unanswered']++
        if (outcome === 'none' && key === undefined) this.#journals.forbid(change.number)
        throw error
      })
    for (;;) {
      const view = await user.tried(call, change.fails ? ['conflict'] : [])
      if (view !== undefined) {
        this.#journals.checkAnswer(id, view, 0, change.number)
        this.rounds++
      }
      if (key === undefined || !random.chance(0.4)) return
      await user.pause(random.exponential(200))
      if (user.isStopping() || user.nowMs() - beganMs > maxRepeatMs) return
      this.counts.repeats++
      if (!change.fails && random.chance(0.3))
        await user.tried(() => actors.tell(id, 'change', change, { key }))
    }
  }

  #plainChange(): Change {
    return { number: ++this.#lastNumber, waitMs: 0, fails: false, addsJob: false }
  }

  #drawChange(user: User): Change {
    const { random } = user
    const number = ++this.#lastNumber
    const isSlow = random.chance(0.04)
    const waitMs = isSlow ? 400 : random.pick([0, 0, 0, 0, 1, 30])
    const change = { number, waitMs, fails: random.chance(0.05), addsJob: random.chance(0.1) }
    if (isSlow) this.counts.slow++
    if (change.addsJob) this.#jobs.set(number, undefined)
    if (change.fails) this.#journals.forbid(number)
    if (!random.chance(0.4)) return change
    const told = this.#drawChange(user)
    if (!told.fails) this.#journals.noteTell(number, told.number)
    if (!told.fails && random.chance(0.25)) {
      const replaced = this.#plainChange()
      this.#journals.forbid(replaced.number)
      this.counts.timers++
      // Use the true time: a clock that has jumped ahead would set the timer beyond the end of the run.
      const atMs = epochMs + user.nowMs() + random.pick([0, 50, 1_000])
      return { ...change, timer: { atMs, change: told, replaced } }
    }
    this.counts.tells++
    return { ...change, tell: { id: random.pick(ids), change: told } }
  }

  /** Kills the host, or pauses it beyond its TTL, at about the time when its write is stored but not answered. */
  #strikeSoon(user: User): void {
    const pauseMs = user.random.pick([undefined, user.ttlMs + 1_000])
    this.stage.after(user.random.integer(1, 12), () => this.stage.strike(user, pauseMs))
  }

  /** Returns the journal's view, and checks that no method begins on a host after one has begun on its successor. */
  #viewOf(user: User, { id, token, state: { journal } }: Self): JournalView {
    const newest = this.#newest.get(id) ?? { token, user: user.name }
    if (token < newest.token || (token === newest.token && newest.user !== user.name))
      user.violated(
        'one-active-copy',
        `${user.name} runs ${id} under token ${token}, after ${newest.user} under ${newest.token}`,
      )
    if (token > newest.token) this.counts.moves++
    this.#newest.set(id, { token, user: user.name })
    return { length: journal.length, last: journal.at(-1) ?? 0 }
  }
}

function applyChange(
  self: Self,
  journal: readonly number[],
  { number, fails, tell, timer }: Change,
): JournalView {
  const length = journal.length + 1
  self.set('journal', [...journal, number])
  if (tell !== undefined) self.tell(tell.id, 'change', tell.change)
  if (timer !== undefined)
    for (const input of [timer.replaced, timer.change])
      self.timers.set(String(number), { at: timer.atMs, method: 'change', input })
  self.list('journal').push(number)
  self.set('head', { length, token: self.token })
  if (fails) throw reject(refusal('conflict', `simulated failure of actor call ${number}`))
  return { length, last: number }
}
