import { type DoorStatus, doorNames } from '../../cluster/node/node-status.ts'
import { Doorway, type DoorwayOptions, type FrontDoor } from './doorway.ts'

/** `host:port` of each protocol that a node speaks beside its own. */
export interface DoorAddresses {
  readonly etcd?: string | undefined
  readonly zookeeper?: string | undefined
}

export type DoorName = keyof DoorAddresses

/** Each is loaded only where it is asked for. */
const starters: Record<DoorName, (doorway: Doorway, listen: string) => Promise<FrontDoor>> = {
  etcd: async (doorway, listen) => (await import('../etcd/etcd-door.ts')).startEtcdDoor(doorway, listen),
  zookeeper: async (doorway, listen) =>
    (await import('../zookeeper/zookeeper-door.ts')).startZooKeeperDoor(doorway, listen),
}

/** The front doors of one node. */
export class FrontDoors {
  readonly #doorways: Doorway[] = []
  readonly #doors = new Map<DoorName, FrontDoor>()

  /** Rejects with `unavailable` when an address is taken. */
  static async start(options: DoorwayOptions, addresses: DoorAddresses): Promise<FrontDoors> {
    const doors = new FrontDoors()
    try {
      for (const name of doorNames) {
        const listen = addresses[name]
        if (listen === undefined) continue
        const doorway = new Doorway(name, options)
        doors.#doorways.push(doorway)
        doors.#doors.set(name, await starters[name](doorway, listen))
      }
      return doors
    } catch (error) {
      await doors.close()
      throw error
    }
  }

  /** As bound. */
  get addresses(): DoorAddresses {
    return Object.fromEntries([...this.#doors].map(([name, door]) => [name, door.address]))
  }

  get status(): readonly DoorStatus[] {
    return this.#doorways.flatMap(({ status }) => status ?? [])
  }

  async close(): Promise<void> {
    await Promise.all([...this.#doors.values()].map((door) => door.close()))
    await Promise.all(this.#doorways.map((doorway) => doorway.close()))
  }
}
