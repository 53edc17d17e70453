import type { TokenBucket } from '../../core/base/token-bucket.ts'
import type { EndpointHost } from '../endpoints/endpoint-host.ts'
import type { ChangeFeed } from './change-feed.ts'
import type { Sessions } from './sessions.ts'
import type { Traffic } from './traffic.ts'
import type { WatchTable } from './watch-table.ts'
import type { Znodes } from './znodes.ts'

/** The state that the connections of one ZooKeeper endpoint share. */
export interface EndpointParts {
  readonly endpointHost: EndpointHost
  readonly znodes: Znodes
  readonly feed: ChangeFeed
  readonly sessions: Sessions
  readonly watches: WatchTable
  readonly traffic: Traffic
  /** Limits how fast unauthenticated clients begin sessions, which cost writes and start before any sign-in. */
  readonly anonymousSessions: TokenBucket
  /** True if the node has known no leader for longer than an election takes. */
  readonly isReadOnly: boolean
  /** Returns the answer to a four-letter command, or `undefined` if the word is not one. */
  answerWord(word: string, isAdmin: boolean): string | undefined
}
