import { SessionSocket } from '../client/session-socket.ts'
import type { LiveSession } from '../live-session.ts'
import { SessionService } from '../session-service.ts'
import type { Session, Sessions } from '../session-types.ts'
import type { SeededRandom } from '../../../testing/world/seeded-random.ts'
import { BrowserSocket, type SocketServer } from './browser-socket.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload, type WorkloadStage } from '../../../testing/recipe-simulation/workload.ts'

/** A session's state: the last number that its client sent. Each message carries the next number. */
interface Counted {
  last: number
}

type Kind = 'durable' | 'plain'

/** A worker as clients see it. */
interface Worker {
  readonly user: User
  readonly kind: Kind
  readonly sessions: Sessions<Counted>
}

const clientsOfKind = 3
const keepMs = 15_000
/** A client that was disconnected this long may find its session gone. */
const maxAwayMs = 10_000

/** Simulates workers that start, drain and die while clients count up. No number may be lost or handled twice. */
export class SessionWorkload extends Workload<Worker> {
  readonly leavesNothingUnder = ['/althing/sessions/']
  override readonly takeOverMs = this.stage.configuration.ttlMs + 4_000
  readonly counts = { moved: 0, lost: 0, breaks: 0, begunAnew: 0, reconnected: 0 }
  readonly clients: CountingClient[] = []
  /** The owner of each session, as reported by its `arrive` handler. */
  readonly #owners = new Map<string, { readonly session: LiveSession<Counted>; readonly user: User }>()
  #successor: CountingClient | undefined

  /** `take` and `takeOver` test failover: a client counts on the process `first`, and goes on after that has died. */
  async take(user: User): Promise<void> {
    this.#open(serviceOf(user), user, 'durable')
    const client = new CountingClient(this, this.stage, 'durable', 'successor')
    this.#successor = client
    client.count()
    while (client.answered !== 1) await user.pause(20)
  }

  override async takeOver(user: User): Promise<void> {
    const client = this.#successor as CountingClient
    this.#open(serviceOf(user), user, 'durable')
    while (client.isWith('first')) await user.pause(20)
    client.count()
    while (client.answered !== 2) await user.pause(20)
  }

  async use(user: User): Promise<void> {
    const service = serviceOf(user)
    const workers = new Map<Kind, Worker>()
    for (const kind of ['durable', 'plain'] as const) workers.set(kind, this.#open(service, user, kind))
    if (this.clients.length === 0) this.#startClients(user)
    while (!user.isStopping() || this.clients.some((client) => !client.hasEnded)) {
      await user.rest()
      if (!user.random.chance(0.1)) continue
      const kind = user.random.pick(['durable', 'plain'] as const)
      const worker = workers.get(kind) as Worker
      workers.set(kind, this.#open(service, user, kind))
      this.present.delete(worker)
      await this.#drain(user, worker)
    }
    for (const worker of workers.values()) this.present.delete(worker)
    await service.close()
  }

  override died(process: string): void {
    super.died(process)
    for (const [id, { user }] of this.#owners)
      if (user.name.startsWith(`${process}.`)) this.#owners.delete(id)
    for (const client of this.clients) client.lose(process)
    this.#successor?.lose(process)
  }

  /** Picks a random worker for a client to connect to. */
  pickWorker(kind: Kind, random: SeededRandom): (SocketServer & { readonly user?: string }) | undefined {
    const workers = [...this.present.keys()].filter((each) => each.kind === kind)
    if (workers.length === 0) return undefined
    const { user, sessions } = random.pick(workers)
    return { world: user.world, user: user.name, accept: (socket) => sessions.accept(socket) }
  }

  #startClients(user: User): void {
    for (const kind of ['durable', 'plain'] as const)
      for (let n = 1; n <= clientsOfKind; n++) {
        const client = new CountingClient(this, this.stage, kind, `${kind}${n}`)
        this.clients.push(client)
        client.keepCounting(() => user.isStopping())
      }
  }

  #open(service: SessionService, user: User, kind: Kind): Worker {
    const sessions = service.open<Counted>(kind, {
      durable: kind === 'durable',
      keepFor: keepMs,
      state: () => ({ last: 0 }),
      arrive: (session) => this.#arrived(user, kind, session as LiveSession<Counted>),
      receive: (session, data) => this.#receive(user, session, data as number),
    })
    const worker = { user, kind, sessions }
    this.present.set(worker, user.name)
    return worker
  }

  async #drain(user: User, { sessions }: Worker): Promise<void> {
    const { moved, lost } = await sessions.drain({ over: user.random.integer(0, 1_000) })
    this.counts.moved += moved
    this.counts.lost += lost
    await sessions.close()
  }

  /** Checks for two owners. A durable session may linger on a worker whose lease has ended, but a plain one may not. */
  #arrived(user: User, kind: Kind, session: LiveSession<Counted>): void {
    const previous = this.#owners.get(session.id)
    const mayLinger = kind === 'durable' && previous?.session.ownership.share.isValid !== true
    if (previous?.session.isHere === true && !mayLinger)
      user.violated('one-owner', `${user.name} and ${previous.user.name} have session ${session.id}`)
    this.#owners.set(session.id, { session, user })
  }

  async #receive(user: User, session: Session<Counted>, number: number): Promise<void> {
    const { state } = session
    if (user.random.chance(0.3)) await user.pause(user.random.exponential(20))
    if (number !== state.last + 1)
      user.violated('effects-once', `${number} came after ${state.last} in session ${session.id}`)
    state.last = number
    if (!session.signal.aborted) session.send(number)
  }
}

/** A browser that counts up, and expects each number back once. */
class CountingClient {
  answered = 0
  hasEnded = false
  readonly #workload: SessionWorkload
  readonly #stage: WorkloadStage
  readonly #random: SeededRandom
  readonly #socket: SessionSocket
  readonly #kind: Kind
  readonly #name: string
  #connection: BrowserSocket | undefined
  #serverName = ''
  #sent = 0
  #awaySinceMs = 0

  constructor(workload: SessionWorkload, stage: WorkloadStage, kind: Kind, name: string) {
    this.#workload = workload
    this.#stage = stage
    this.#kind = kind
    this.#name = name
    this.#random = stage.random(`client/${name}`)
    const connect = (): BrowserSocket['client'] => this.#connect()
    this.#socket = new SessionSocket(
      'ws://workers',
      {
        // A function that returns an object can be called with `new`.
        WebSocket: function Connect() {
          return connect()
        } as unknown as new () => BrowserSocket['client'],
      },
      {
        timers: { after: (delayMs, callback) => ({ cancel: stage.after(delayMs, callback) }) },
        random: this.#random,
      },
    )
    this.#socket.addEventListener('message', ({ data }) => this.#onAnswer(data as number))
    this.#socket.addEventListener('connection', ({ isConnected }) => {
      if (isConnected) workload.counts.reconnected++
      else this.#awaySinceMs = stage.nowMs()
    })
    this.#socket.addEventListener('restart', () => this.#restarted())
    this.#socket.addEventListener('close', ({ code, reason }) => {
      this.hasEnded = true
      if (code !== 1000) this.#violated('session-goes-on', `was closed with ${code} ${reason}`)
    })
  }

  isWith(process: string): boolean {
    return this.#socket.isConnected && this.#serverName.startsWith(`${process}.`)
  }

  /** Breaks the connection if it leads to the process that has died. */
  lose(process: string): void {
    if (this.#serverName.startsWith(`${process}.`)) this.#connection?.break()
  }

  count(): void {
    this.#socket.send(++this.#sent)
  }

  /** Keeps counting until it is asked to stop, and closes once every number has been answered. */
  keepCounting(isStopping: () => boolean): void {
    const { thinkMsMean } = this.#stage.configuration
    this.#stage.after(this.#random.exponential(thinkMsMean), () => {
      if (!isStopping()) {
        if (this.#sent - this.answered < 50) this.count()
        if (this.#socket.isConnected && this.#random.chance(0.05)) this.#breakConnection()
      } else if (this.answered === this.#sent) return this.#socket.close()
      this.keepCounting(isStopping)
    })
  }

  #breakConnection(): void {
    this.#workload.counts.breaks++
    this.#connection?.break()
  }

  #connect(): BrowserSocket['client'] {
    const server = this.#workload.pickWorker(this.#kind, this.#random)
    this.#serverName = server?.user ?? ''
    this.#connection = new BrowserSocket(this.#stage, server, this.#random.integer(1, 40))
    return this.#connection.client
  }

  #onAnswer(number: number): void {
    if (number !== this.answered + 1)
      this.#violated('messages-once', `heard ${number} after ${this.answered}`)
    this.answered = number
    this.#workload.rounds++
  }

  #restarted(): void {
    const awayMs = this.#stage.nowMs() - this.#awaySinceMs
    const mayRestart = this.#kind === 'plain' && this.#stage.configuration.faultPlan.size > 0
    if (!mayRestart && awayMs < maxAwayMs)
      this.#violated('session-goes-on', `had to start a new session after ${awayMs} ms`)
    this.#workload.counts.begunAnew++
    this.#sent = this.answered = 0
  }

  #violated(invariant: string, what: string): void {
    this.#stage.observations.violated(invariant, `client ${this.#name} ${what}`)
  }
}

function serviceOf(user: User): SessionService {
  return new SessionService({ ...user.parts, ttl: user.ttlMs })
}
