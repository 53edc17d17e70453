import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Registration } from '../../discovery/discovery-types.ts'

const reportEveryMs = 1_000
/** Stop after this many healthy reports. A registration that is still unhealthy has another problem. */
const maxRecoveries = 30

export type ReportedRegistration = Pick<Registration, 'reportHealth' | 'instance'>

/** Takes an instance out of discovery while it alone cannot reach a dependency. */
export class LoneFault {
  readonly #world: Pick<World, 'timers'>
  readonly #registration: ReportedRegistration
  readonly #signal: AbortSignal
  #isAlone = false
  #isReporting = false

  constructor(world: Pick<World, 'timers'>, registration: ReportedRegistration, signal: AbortSignal) {
    this.#world = world
    this.#registration = registration
    this.#signal = signal
  }

  set isAlone(isAlone: boolean) {
    this.#isAlone = isAlone
    if (isAlone && !this.#isReporting) void this.#report()
  }

  async #report(): Promise<void> {
    this.#isReporting = true
    for (let left = maxRecoveries; left > 0 && !this.#signal.aborted; left--) {
      if (this.#isAlone) left = maxRecoveries
      else if (this.#registration.instance.health.state === 'healthy') break
      // Report repeatedly: one result does not change the health state, and the store may be unreachable.
      await this.#registration
        .reportHealth(!this.#isAlone, this.#isAlone ? 'only this instance cannot reach a dependency' : '')
        .catch(() => {})
      await pause(this.#world, reportEveryMs, this.#signal)
    }
    this.#isReporting = false
  }
}
