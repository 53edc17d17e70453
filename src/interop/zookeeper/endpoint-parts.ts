import type { TokenBucket } from '../../core/base/token-bucket.ts'
import type { EndpointHost } from '../endpoints/endpoint-host.ts'
import type { ChangeFeed } from './change-feed.ts'
import type { Sessions } from './sessions.ts'
import type { Traffic } from './traffic.ts'
import type { WatchTable } from './watch-table.ts'
import type { ZnodeService } from './znodes-types.ts'

/** What the connections of one door share. */
export interface EndpointParts {
  readonly endpointHost: EndpointHost
  readonly znodes: ZnodeService
  readonly feed: ChangeFeed
  readonly sessions: Sessions
  readonly watches: WatchTable
  readonly traffic: Traffic
  /** A session begins before its client signs in, and costs writes. This bounds how fast strangers can begin them. */
  readonly strangers: TokenBucket
  /** The node has known no leader for longer than an election takes. */
  readonly isReadOnly: boolean
  /** The answer to a four-letter word; `undefined` if it is none. */
  answerWord(word: string, isAdmin: boolean): string | undefined
}
