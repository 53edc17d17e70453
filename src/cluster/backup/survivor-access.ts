import { asBuffer } from '../../core/base/bytes.ts'
import type { AccessControl } from '../access/access-control.ts'
import { errorText } from '../../core/base/error-text.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { accessPrefix } from '../../core/model/system-keys.ts'
import type { StoreHost } from '../store/store-host.ts'
import { commandsOf, salvageStore } from './salvage.ts'

const checkEveryMs = 1_000

/**
 * Keeps sign-in correct on a survivor: a node that restarts without a quorum, and so knows only its snapshot's users
 * and tokens. Until the node applies an entry, this loads those of its whole log. So an operator can sign in to back
 * that log up, and a caller with revoked permissions cannot.
 */
export class SurvivorAccess {
  readonly #world: World
  readonly #host: StoreHost
  readonly #control: AccessControl
  readonly #startIndex: number
  /** `adopted`: the users and tokens of the whole log are in use. `over`: those of the applied state are. */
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

  get #hasAppliedNothing(): boolean {
    return this.#state !== 'over' && this.#host.group.appliedIndex === this.#startIndex
  }

  get #isOutdated(): boolean {
    const mentionsAccessKey = (command: Uint8Array) => asBuffer(command).includes(accessPrefix)
    return (
      this.#state === 'waiting' && this.#hasAppliedNothing && commandsOf(this.#host).some(mentionsAccessKey)
    )
  }

  #arm(): void {
    const logFailure = (error: unknown) =>
      this.#world.logger.log(
        'error',
        'could not recover users and tokens from the replication log; signing in to this node may fail until the cluster has a quorum',
        { reason: errorText(error) },
      )
    this.#timer = this.#world.timers.after(checkEveryMs, () => void this.#check().catch(logFailure))
  }

  async #check(): Promise<void> {
    const model = this.#isOutdated ? await salvageStore(this.#world, this.#host) : undefined
    if (model !== undefined && this.#hasAppliedNothing) {
      this.#state = 'adopted'
      this.#control.replaced(model)
    }
    if (this.#state === 'adopted' && this.#hasAppliedNothing) this.#arm()
    else this.close()
  }
}
