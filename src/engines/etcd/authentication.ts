import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Endpoint } from './endpoint.ts'
import { isNotNeeded, isStaleToken } from './etcd-errors.ts'
import { methods } from './messages.ts'

/** The credentials of an etcd user. */
export interface EtcdUser {
  readonly name: string
  readonly password: string
}

const answerMs = 2_000

/** Caches a user's etcd token, which expires after a while or at a restart. Without authentication, there is none. */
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

  /** Rejects with `unauthenticated`, or with the reason why the member did not answer. */
  token(endpoint: Endpoint): Promise<string | undefined> {
    const user = this.#user
    if (user === undefined) return Promise.resolve(undefined)
    this.#token ??= this.#request(endpoint, user)
    return this.#token
  }

  forget(): void {
    this.#token = undefined
  }

  /** Whether a new token may fix this error. If so, the next call requests one. */
  renewsAfter(error: AlthingError): boolean {
    if (!this.isNeeded || !isStaleToken(error)) return false
    this.forget()
    return true
  }

  #request(endpoint: Endpoint, user: EtcdUser): Promise<string | undefined> {
    const request = new Promise<string | undefined>((resolve, reject) => {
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
    request.catch(() => {
      if (this.#token === request) this.#token = undefined
    })
    return request
  }
}
