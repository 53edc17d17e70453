import { refusal } from '../../../core/contracts/errors.ts'
import type { ProxyRequest } from '../../../core/contracts/http.ts'
import { OwnerMap, type OwnerMapParts } from './owner-map.ts'
import type { ClientIdentity } from '../clients/client-identity.ts'
import type { Rule } from '../rules/rule-table.ts'

/** Tracks which instance hosts each actor, for the actor types that the gateway's rules route by. */
export class ActorOwners {
  readonly #parts: OwnerMapParts | undefined
  readonly #maps = new Map<string, OwnerMap>()

  constructor(parts: OwnerMapParts | undefined) {
    this.#parts = parts
  }

  /** Follows these types and no others. Without a store, throws `invalid-argument` and changes nothing. */
  follow(types: ReadonlySet<string>): void {
    for (const type of types) {
      if (this.#parts === undefined)
        throw refusal(
          'invalid-argument',
          `a rule routes by the actor type '${type}', so createGateway needs store: althing.raw`,
        )
      if (!this.#maps.has(type)) this.#maps.set(type, new OwnerMap(this.#parts, type))
    }
    for (const [type, map] of this.#maps) {
      if (types.has(type)) continue
      map.close()
      this.#maps.delete(type)
    }
  }

  /** The id of the instance that hosts the request's actor, if known. */
  ownerOf({ actor }: Rule, request: ProxyRequest, identity: ClientIdentity): string | undefined {
    if (actor === undefined) return undefined
    const id = actor.idOf(request, identity) ?? ''
    return id === '' ? undefined : this.#maps.get(actor.type)?.instanceOf(id)
  }

  close(): void {
    this.follow(new Set())
  }
}
