import { formatAddress, parseAddress, parseHostPort } from '../../core/contracts/address.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { Clock } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import { type EndpointAddress, endpointNames } from '../node/node-status.ts'
import { fieldsOf, requiredWhole } from '../operating/call-fields.ts'
import { itself, type OperatorCall, type OperatorCalls, type Plain } from '../operating/operator-calls.ts'
import type { SystemStore } from '../node/system-store.ts'

export interface MemberEndpointsOptions {
  /** The node's clock. */
  readonly clock: Clock
  /** This node's member id. */
  readonly self: NodeId
  /** The cluster's metadata store. */
  readonly system: SystemStore
  /** The admin operations that this node serves. */
  readonly operators: OperatorCalls
  /** Whether this node knows the cluster's leader. */
  hasLeader(): boolean
  /** Returns this node's etcd and ZooKeeper endpoints, or `undefined` while they are starting. */
  own(): readonly EndpointAddress[] | undefined
}

const retryMs = 5_000

/**
 * The addresses of the members' etcd and ZooKeeper endpoints. Each member reports changes of its own to the leader,
 * and the default store keeps them while the member is down.
 */
export class MemberEndpoints {
  /** The admin operation that records a member's endpoints, on the leader. "Doors" is their name on the wire. */
  readonly calls: Readonly<Record<string, OperatorCall>> = {
    'member.doors': async (argument) => {
      const fields = fieldsOf(argument, ['id', 'doors'])
      const key = keyOf(requiredWhole(fields, 'id'))
      const endpoints = endpointsFrom(fields['doors'])
      const value = endpoints.length === 0 ? undefined : endpoints
      return await this.#options.system.change([{ key, value }])
    },
  }
  readonly #options: MemberEndpointsOptions
  #reportedMs = Number.NEGATIVE_INFINITY

  constructor(options: MemberEndpointsOptions) {
    this.#options = options
  }

  of(member: NodeId): readonly EndpointAddress[] {
    return this.#options.system.get<EndpointAddress[]>(keyOf(member))?.value ?? []
  }

  tick(): void {
    const { clock, self, operators, own, hasLeader } = this.#options
    const endpoints = own()?.map(addressOnly)
    if (endpoints === undefined || JSON.stringify(endpoints) === JSON.stringify(this.of(self))) return
    if (!hasLeader() || clock.monotonicMs() - this.#reportedMs < retryMs) return
    this.#reportedMs = clock.monotonicMs()
    operators
      .call(['member.doors', { id: self, doors: endpoints } as unknown as Plain], itself)
      .catch(() => {})
  }
}

/** The address to advertise for an endpoint. One that listens on all interfaces gets its member's host. */
export function advertisedEndpoint(bound: string, member: string): string {
  const { host, port } = parseAddress(bound)
  return host === '0.0.0.0' || host === '::' ? formatAddress(parseAddress(member).host, port) : bound
}

function keyOf(member: NodeId): string {
  return `\0member-doors/${member}`
}

function addressOnly({ name, address, hasTls }: EndpointAddress): EndpointAddress {
  return { name, address, hasTls }
}

function endpointsFrom(value: unknown): EndpointAddress[] {
  if (!Array.isArray(value) || value.length > endpointNames.length || !value.every(isEndpoint))
    throw invalidArgument(
      'doors',
      value,
      `a list of { name, address, hasTls }, for ${endpointNames.join(' and ')}`,
    )
  return value.map(addressOnly)
}

function isEndpoint(value: unknown): value is EndpointAddress {
  const { name, address, hasTls } = (value ?? {}) as Partial<Record<keyof EndpointAddress, unknown>>
  const hasAddress = typeof address === 'string' && parseHostPort(address) !== undefined
  return endpointNames.some((known) => known === name) && hasAddress && typeof hasTls === 'boolean'
}
