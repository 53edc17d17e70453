import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { interrupt } from '../../core/block/interrupt.ts'
import { leaseTtlMs } from '../../core/block/names.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { SessionOverview } from './session-overview.ts'
import type { Sessions, SessionsOptions } from './session-types.ts'
import { WorkerSessions } from './worker-sessions.ts'

export const sessionRequirements: Requirements = { recipe: 'sessions', needs: ['linearizable', 'fencing'] }

export interface SessionServiceOptions extends ServiceOptions {
  /** The application name that operators see in the console and the CLI. */
  readonly program?: string
  /** If a worker dies, others can take over its sessions within this time. Default '10s'. */
  readonly ttl?: Duration
}

/** WebSocket sessions that survive their worker. */
export class SessionService extends Service {
  readonly #program: string
  readonly #ttlMs: number

  constructor(options: SessionServiceOptions) {
    super('sessions', sessionRequirements, options, [WorkerSessions])
    const { program, ttl } = withDefaults({ program: '', ttl: '10s' }, options)
    this.#program = program
    this.#ttlMs = leaseTtlMs('ttl', ttl)
  }

  /**
   * Starts hosting sessions under a name. Open each name once per process, with the same options everywhere.
   * Pass each new WebSocket to `accept()` on the result.
   * @throws `invalid-argument` for an invalid option.
   *
   * @example
   * ```ts
   * const chat = althing.sessions.open<{ count: number }>('chat', {
   *   state: () => ({ count: 0 }),
   *   receive: (session, data) => session.send({ echo: data, count: ++session.state.count }),
   * })
   * ```
   */
  open<State>(name: string, options: SessionsOptions<State>): Sessions<State> {
    this.assertOpen()
    const { store, world, keeper } = this
    const parts = { store, world, keeper, program: this.#program, ttlMs: this.#ttlMs }
    const leave = (closed: object): void => void this.held.delete(closed)
    const sessions = new WorkerSessions<State>(name, { ...parts, leave }, options)
    this.held.set(sessions, () => sessions[interrupt]())
    return sessions
  }

  /** Lists and moves the sessions of all workers, for admin tools. */
  get overview(): SessionOverview {
    this.assertOpen()
    return new SessionOverview(this.store)
  }
}
