import { Doorway, type DoorwayOptions, type FrontDoor } from './doorway.ts'

/** `host:port` of each protocol that a node speaks beside its own. */
export interface DoorAddresses {
  readonly etcd?: string | undefined
  readonly zookeeper?: string | undefined
}

export type DoorName = keyof DoorAddresses

/** Each is loaded only where it is asked for. */
const starters: Partial<Record<DoorName, (doorway: Doorway, listen: string) => Promise<FrontDoor>>> = {
  // etcd
  // ZooKeeper
}

/** The front doors of one node. */
export class FrontDoors {
  readonly #doorway: Doorway
  readonly #doors = new Map<DoorName, FrontDoor>()

  /** Rejects with `unavailable` when an address is taken. */
  static async start(options: DoorwayOptions, addresses: DoorAddresses): Promise<FrontDoors> {
    const doors = new FrontDoors(new Doorway(options))
    try {
      for (const name of ['etcd', 'zookeeper'] as const) {
        const [listen, start] = [addresses[name], starters[name]]
        if (listen !== undefined && start !== undefined)
          doors.#doors.set(name, await start(doors.#doorway, listen))
      }
      return doors
    } catch (error) {
      await doors.close()
      throw error
    }
  }

  private constructor(doorway: Doorway) {
    this.#doorway = doorway
  }

  /** As bound. */
  get addresses(): DoorAddresses {
    return Object.fromEntries([...this.#doors].map(([name, door]) => [name, door.address]))
  }

  async close(): Promise<void> {
    await Promise.all([...this.#doors.values()].map((door) => door.close()))
    await this.#doorway.close()
  }
}
