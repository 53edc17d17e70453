import type { Guarantee } from '../core/block/guarantees.ts'
import type { Blobs } from '../core/contracts/blobs.ts'
import type { HttpClient } from '../core/contracts/http-client.ts'
import type { Log } from '../core/contracts/log.ts'
import type { Store } from '../core/contracts/store.ts'
import type { Disk, World } from '../core/contracts/world.ts'
import type { LeaseKeeper } from '../core/leases/lease-keeper.ts'
import type { OpenMachine } from './compute/workers/machine.ts'
import type { FileService } from './files/file-service.ts'
import type { ResilienceService } from './resilience/resilience-service.ts'
import type { TopicService } from './topics/topic-service.ts'
import type { SecretKeys } from '../core/contracts/secret-keys.ts'

/** The dependencies that `open()` passes to each block's service. */
export interface BlockParts {
  readonly store: Store
  readonly world: World
  readonly keeper: LeaseKeeper
  readonly accept: readonly Guarantee[]
  /** The name under which other processes and operators see this process. */
  readonly program: string
  /** Returns the master keys. Throws `invalid-argument` or `not-found` if the configured keys cannot be read. */
  secrets(): SecretKeys
  /** Sends requests to instances of services. */
  readonly http: HttpClient
  /** Opens the machine on which compute tasks run. Absent in the simulator. */
  readonly openMachine?: OpenMachine
  /** Where topics are kept. Default: in the store's own log. */
  readonly openLog?: () => Promise<Log>
  /** Where the bytes of files are kept. Default: in the store's own blobs. */
  readonly openBlobs?: () => Promise<Blobs>
  /** Returns one of the further stores ("homes") that hold actors, by its name. */
  readonly openHome?: (name: string) => Promise<Store>
  /** This client's resilience service, to which other blocks add their policies. */
  resilience(): ResilienceService
  topics(): TopicService
  files(): FileService
  /** Opens any folder of this machine. Absent in the simulator. */
  readonly openDisk?: (folder: string) => Disk
}
