import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Endpoint } from './endpoint.ts'
import { isNotNeeded, isStaleToken } from './etcd-errors.ts'
import { methods } from './messages.ts'

/** The credentials of an etcd user. */
export interface EtcdUser {
  /** The user name. */
  readonly name: string
  /** The user's password. */
  readonly password: string
}

const answerMs = 2_000

/**
 * The token that etcd gives for a name and a password. It forgets tokens after a while, and at a restart: then a new one is asked for. While its operator has authentication disabled there is none, and none is needed.
 */
export class Authentication {
  readonly #world: World
  readonly #user: EtcdUser | undefined
  #token: Promise<string | undefined> | undefined

  constructor(world: World, user: EtcdUser | undefined) {
    this.#world = world
    this.#user = user
  }

  get isNeeded(): boolean {
    return this.#user !== undefined
  }

  /** Rejects with `unauthenticated`, or what kept the member from answering. */
  token(endpoint: Endpoint): Promise<string | undefined> {
    const user = this.#user
    if (user === undefined) return Promise.resolve(undefined)
    this.#token ??= this.#ask(endpoint, user)
    return this.#token
  }

  forget(): void {
    this.#token = undefined
  }

  /** Whether a new token may mend this. The next call then asks for one. */
  renewsAfter(error: AlthingError): boolean {
    if (!this.isNeeded || !isStaleToken(error)) return false
    this.forget()
    return true
  }

  #ask(endpoint: Endpoint, user: EtcdUser): Promise<string | undefined> {
    const asking = new Promise<string | undefined>((resolve, reject) => {
      const timer = this.#world.timers.after(answerMs, () => {
        cancel()
        reject(refusal('timeout', `etcd at ${endpoint.address} does not answer`))
      })
      const cancel = endpoint.unary(methods.authenticate, user, { needsLeader: true }, (error, response) => {
        timer.cancel()
        if (error === undefined) resolve(response?.token)
        else if (isNotNeeded(error)) resolve(undefined)
        else reject(error)
      })
    })
    asking.catch(() => {
      if (this.#token === asking) this.#token = undefined
    })
    return asking
  }
}
