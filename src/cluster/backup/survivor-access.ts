import type { AccessControl } from '../access/access-control.ts'
import { errorText } from '../../core/base/error-text.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { accessPrefix } from '../../core/model/system-keys.ts'
import type { StoreHost } from '../store/store-host.ts'
import { commandsOf, salvageStore } from './salvage.ts'

const lookEveryMs = 1_000

/**
 * A node that restarts without a quorum knows only the users and tokens of its snapshot. This gives it those of its whole log until it
 * applies an entry. So the operator can sign in to save that log, and a caller with outdated permissions cannot.
 */
export class SurvivorAccess {
  readonly #world: World
  readonly #host: StoreHost
  readonly #control: AccessControl
  readonly #startIndex: number
  #state: 'waiting' | 'adopted' | 'over' = 'waiting'
  #timer: Timer | undefined

  constructor(world: World, host: StoreHost, control: AccessControl) {
    this.#world = world
    this.#host = host
    this.#control = control
    this.#startIndex = host.group.appliedIndex
    host.onSystemChange(() => this.close())
    if (host.group.status().lastIndex > this.#startIndex) this.#arm()
    else this.close()
  }

  /** Throws `unavailable` while the log may hold newer permissions than the ones in use. */
  assertCurrent(): void {
    if (this.#isOutdated)
      throw refusal('unavailable', 'this node is still reading its users and tokens; retry shortly')
  }

  close(): void {
    if (this.#state === 'adopted') this.#control.replaced()
    this.#state = 'over'
    this.#timer?.cancel()
  }

  get #isStalled(): boolean {
    return this.#state !== 'over' && this.#host.group.appliedIndex === this.#startIndex
  }

  get #isOutdated(): boolean {
    const namesAccess = ({ buffer, byteOffset, byteLength }: Uint8Array) =>
      Buffer.from(buffer, byteOffset, byteLength).includes(accessPrefix)
    return this.#state === 'waiting' && this.#isStalled && commandsOf(this.#host).some(namesAccess)
  }

  #arm(): void {
    const failed = (error: unknown) =>
      this.#world.logger.log(
        'error',
        'could not recover users and tokens from the replication log; signing in to this node may fail until the cluster has a quorum',
        {
          reason: errorText(error),
        },
      )
    this.#timer = this.#world.timers.after(lookEveryMs, () => void this.#look().catch(failed))
  }

  async #look(): Promise<void> {
    const model = this.#isOutdated ? await salvageStore(this.#world, this.#host) : undefined
    if (model !== undefined && this.#isStalled) {
      this.#state = 'adopted'
      this.#control.replaced(model)
    }
    if (this.#state === 'adopted' && this.#isStalled) this.#arm()
    else this.close()
  }
}
