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

/** What a service is made of. */
export interface BlockParts {
  readonly store: Store
  readonly world: World
  readonly keeper: LeaseKeeper
  readonly accept: readonly Guarantee[]
  /** What others see of who this is. */
  readonly program: string
  /** Throws `invalid-argument` or `not-found` where the keys that were set up cannot be read. */
  secrets(): SecretKeys
  /** Requests to instances of services. */
  readonly http: HttpClient
  /** Where tasks run. Absent in the simulator. */
  readonly openMachine?: OpenMachine
  /** Where topics are kept. Default: in the store's own log. */
  readonly openLog?: () => Promise<Log>
  /** Where the bytes of files are kept. Default: in the store's own blobs. */
  readonly openBlobs?: () => Promise<Blobs>
  /** Returns the store behind the name of a home of actors. */
  readonly openHome?: (name: string) => Promise<Store>
  /** The policies of this program: other blocks add theirs. */
  resilience(): ResilienceService
  /** The topics of this program. */
  topics(): TopicService
  /** The files of this program. */
  files(): FileService
  /** Any folder of this machine. Absent in the simulator. */
  readonly openDisk?: (folder: string) => Disk
}
