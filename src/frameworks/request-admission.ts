import { RequestGate } from '../core/admission/request-gate.ts'
import { currentScope } from '../core/block/call-scope.ts'
import type { World } from '../core/contracts/world.ts'
import type { IpNetworks } from '../blocks/gateway/clients/ip-address.ts'
import { clientNetwork } from './client-network.ts'
import { errorReply, Visit, type WebReply } from './visit.ts'

/** The client of a request, as its framework shows it. */
export interface WebClient {
  readonly connection: object | undefined
  readonly onGone: (cancel: () => void) => void
}

/** Load shedding: queues requests while the process is busy, and answers 503 during overload. */
export class RequestAdmission {
  readonly #gate: RequestGate
  readonly #trustedProxies: IpNetworks
  #overloaded: WebReply | undefined

  constructor(world: Pick<World, 'clock' | 'timers'>, trustedProxies: IpNetworks) {
    this.#gate = new RequestGate(world, { place: 'middleware' })
    this.#trustedProxies = trustedProxies
  }

  enter(visit: Visit<unknown>, client: WebClient): Promise<WebReply | undefined> | undefined {
    // If two middlewares are nested, only the outer one sheds load.
    if (currentScope() instanceof Visit) return undefined
    visit.pass = this.#gate.tryEnter(client.connection)
    return visit.pass === undefined ? this.#wait(visit, client) : undefined
  }

  leave({ pass }: Visit<unknown>, isAbandoned: boolean): void {
    if (pass !== undefined) this.#gate.leave(pass, isAbandoned ? 'abandoned' : 'answered')
  }

  async #wait(visit: Visit<unknown>, { onGone }: WebClient): Promise<WebReply | undefined> {
    const caller = clientNetwork(visit.request, this.#trustedProxies)
    const pass = await this.#gate.wait({ caller, deadlineMs: visit.deadlineMs, onGone })
    if (typeof pass === 'number') {
      visit.pass = pass
      return undefined
    }
    if (pass.code === 'timeout') return visit.refuse(504, pass)
    if (pass.code === 'aborted') return visit.refuse(408, pass)
    return (this.#overloaded ??= errorReply(503, pass, { 'retry-after': '1' }))
  }
}
