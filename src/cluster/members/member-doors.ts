import { formatAddress, parseAddress, parseHostPort } from '../../core/contracts/address.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { Clock } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import { type DoorAddress, doorNames } from '../node/node-status.ts'
import { fieldsOf, requiredWhole } from '../operating/call-fields.ts'
import { itself, type OperatorCall, type OperatorCalls, type Plain } from '../operating/operator-calls.ts'
import type { SystemStore } from '../node/system-store.ts'

export interface MemberDoorsOptions {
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
  own(): readonly DoorAddress[] | undefined
}

const againMs = 5_000

/** Where the members have their front doors. Each tells the leader when its own have changed, and group 1 remembers it while the member is down. */
export class MemberDoors {
  /** Only the leader can carry them out. */
  readonly calls: Readonly<Record<string, OperatorCall>> = {
    'member.doors': async (argument) => {
      const fields = fieldsOf(argument, ['id', 'doors'])
      const [key, doors] = [keyOf(requiredWhole(fields, 'id')), doorsFrom(fields['doors'])]
      return await this.#options.system.change([{ key, value: doors.length === 0 ? undefined : doors }])
    },
  }
  readonly #options: MemberDoorsOptions
  #toldMs = Number.NEGATIVE_INFINITY

  constructor(options: MemberDoorsOptions) {
    this.#options = options
  }

  of(member: NodeId): readonly DoorAddress[] {
    return this.#options.system.get<DoorAddress[]>(keyOf(member))?.value ?? []
  }

  tick(): void {
    const { clock, self, operators, own, hasLeader } = this.#options
    const doors = own()?.map(addressOnly)
    if (doors === undefined || JSON.stringify(doors) === JSON.stringify(this.of(self))) return
    if (!hasLeader() || clock.monotonicMs() - this.#toldMs < againMs) return
    this.#toldMs = clock.monotonicMs()
    operators.call(['member.doors', { id: self, doors } as unknown as Plain], itself).catch(() => {})
  }
}

/** A door that listens on every interface is reached at the host of its member. */
export function advertisedDoor(bound: string, member: string): string {
  const { host, port } = parseAddress(bound)
  return host === '0.0.0.0' || host === '::' ? formatAddress(parseAddress(member).host, port) : bound
}

function keyOf(member: NodeId): string {
  return `\0member-doors/${member}`
}

function addressOnly({ name, address, hasTls }: DoorAddress): DoorAddress {
  return { name, address, hasTls }
}

function doorsFrom(given: unknown): DoorAddress[] {
  if (!Array.isArray(given) || given.length > doorNames.length || !given.every(isDoor))
    throw invalidArgument(
      'doors',
      given,
      `a list of { name, address, hasTls }, for ${doorNames.join(' and ')}`,
    )
  return given.map(addressOnly)
}

function isDoor(value: unknown): value is DoorAddress {
  const { name, address, hasTls } = (value ?? {}) as Partial<Record<keyof DoorAddress, unknown>>
  const hasAddress = typeof address === 'string' && parseHostPort(address) !== undefined
  return doorNames.some((known) => known === name) && hasAddress && typeof hasTls === 'boolean'
}
