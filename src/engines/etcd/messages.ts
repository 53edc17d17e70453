// The messages of etcd's v3 API (`etcdserverpb/rpc.proto`), for the engine that calls it and the endpoint that serves
// it. Lease ids go beyond 2^53, so they are read as bigints wherever they are passed on.
import {
  bool,
  bytes,
  choice,
  exactInt,
  int,
  later,
  latin1,
  many,
  message,
  type Message,
  one,
  packed,
  type Received,
  type Sent,
  utf8,
  wideInt,
} from '../../core/contracts/protobuf.ts'

export const responseHeader = message({
  clusterId: one(1, wideInt),
  memberId: one(2, wideInt),
  revision: one(3, int),
  raftTerm: one(4, int),
})
const header = one(1, responseHeader)

export const keyValue = message({
  key: one(1, latin1),
  createRevision: one(2, int),
  modRevision: one(3, int),
  version: one(4, int),
  value: one(5, bytes),
  lease: one(6, int),
})

export const sortOrder = { none: 0, ascending: 1, descending: 2 } as const
export const sortTarget = { key: 0, version: 1, createRevision: 2, modRevision: 3, value: 4 } as const

export const rangeRequest = message({
  key: one(1, latin1),
  rangeEnd: one(2, latin1),
  limit: one(3, int),
  revision: one(4, int),
  sortOrder: one(5, int),
  sortTarget: one(6, int),
  serializable: one(7, bool),
  keysOnly: one(8, bool),
  countOnly: one(9, bool),
  minModRevision: one(10, int),
  maxModRevision: one(11, int),
  minCreateRevision: one(12, int),
  maxCreateRevision: one(13, int),
})
export const rangeResponse = message({
  header,
  kvs: many(2, keyValue),
  more: one(3, bool),
  count: one(4, int),
})

export const putRequest = message({
  key: one(1, latin1),
  value: one(2, bytes),
  lease: one(3, exactInt),
  prevKv: one(4, bool),
  ignoreValue: one(5, bool),
  ignoreLease: one(6, bool),
})
export const putResponse = message({ header, prevKv: one(2, keyValue) })

export const deleteRequest = message({
  key: one(1, latin1),
  rangeEnd: one(2, latin1),
  prevKv: one(3, bool),
})
export const deleteResponse = message({
  header,
  deleted: one(2, int),
  prevKvs: many(3, keyValue),
})

export const compareResult = { '=': 0, '>': 1, '<': 2, '!=': 3 } as const
export const compareTarget = { version: 0, createRevision: 1, modRevision: 2, value: 3, lease: 4 } as const

export const compare = message({
  result: one(1, int),
  target: one(2, int),
  key: one(3, latin1),
  version: choice(4, int),
  createRevision: choice(5, int),
  modRevision: choice(6, int),
  value: choice(7, bytes),
  lease: choice(8, exactInt),
  rangeEnd: one(64, latin1),
})

/** Transactions nest, so their types cannot be inferred. */
export interface EtcdOperation {
  readonly range?: Sent<typeof rangeRequest> | undefined
  readonly put?: Sent<typeof putRequest> | undefined
  readonly delete?: Sent<typeof deleteRequest> | undefined
  readonly txn?: EtcdTxnRequest | undefined
}
export interface EtcdTxnRequest {
  readonly compare?: readonly EtcdCompare[] | undefined
  readonly success?: readonly EtcdOperation[] | undefined
  readonly failure?: readonly EtcdOperation[] | undefined
}
export interface ReceivedOperation {
  readonly range: Received<typeof rangeRequest> | undefined
  readonly put: Received<typeof putRequest> | undefined
  readonly delete: Received<typeof deleteRequest> | undefined
  readonly txn: ReceivedTxn | undefined
}
export interface ReceivedTxn {
  readonly compare: readonly Received<typeof compare>[]
  readonly success: readonly ReceivedOperation[]
  readonly failure: readonly ReceivedOperation[]
}
export interface SentOperationResponse {
  readonly range?: Sent<typeof rangeResponse> | undefined
  readonly put?: Sent<typeof putResponse> | undefined
  readonly delete?: Sent<typeof deleteResponse> | undefined
  readonly txn?: SentTxnResponse | undefined
}
export interface SentTxnResponse {
  readonly header?: Sent<typeof responseHeader> | undefined
  readonly succeeded?: boolean | undefined
  readonly responses?: readonly SentOperationResponse[] | undefined
}
export interface EtcdOperationResponse {
  readonly range: Received<typeof rangeResponse> | undefined
  readonly put: Received<typeof putResponse> | undefined
  readonly delete: Received<typeof deleteResponse> | undefined
  readonly txn: EtcdTxnResponse | undefined
}
export interface EtcdTxnResponse {
  readonly header: Received<typeof responseHeader> | undefined
  readonly succeeded: boolean
  readonly responses: readonly EtcdOperationResponse[]
}

const innerTxn = later(() => txnRequest)
const innerTxnResponse = later(() => txnResponse)
const requestOperation = message({
  range: one(1, rangeRequest),
  put: one(2, putRequest),
  delete: one(3, deleteRequest),
  txn: one(4, innerTxn),
})
const responseOperation = message({
  range: one(1, rangeResponse),
  put: one(2, putResponse),
  delete: one(3, deleteResponse),
  txn: one(4, innerTxnResponse),
})
export const txnRequest: Message<EtcdTxnRequest, ReceivedTxn> = message({
  compare: many(1, compare),
  success: many(2, requestOperation),
  failure: many(3, requestOperation),
})
export const txnResponse: Message<SentTxnResponse, EtcdTxnResponse> = message({
  header,
  succeeded: one(2, bool),
  responses: many(3, responseOperation),
})

const empty = message({})
const headerOnly = message({ header })
const leaseId = message({ id: one(1, exactInt) })

const compactRequest = message({ revision: one(1, int) })

const leaseGrantRequest = message({ ttl: one(1, int), id: one(2, exactInt) })
const leaseGrantResponse = message({ header, id: one(2, int), ttl: one(3, int) })
const leaseTimeToLiveRequest = message({ id: one(1, exactInt), keys: one(2, bool) })
const leaseTimeToLiveResponse = message({
  header,
  id: one(2, exactInt),
  ttl: one(3, int),
  grantedTtl: one(4, int),
  keys: many(5, latin1),
})
const leaseLeasesResponse = message({ header, leases: many(2, leaseId) })

export const watchFilter = { noPut: 0, noDelete: 1 } as const
export const watchRequest = message({
  create: one(
    1,
    message({
      key: one(1, latin1),
      rangeEnd: one(2, latin1),
      startRevision: one(3, int),
      progressNotify: one(4, bool),
      filters: packed(5),
      prevKv: one(6, bool),
      watchId: one(7, exactInt),
      fragment: one(8, bool),
    }),
  ),
  cancel: one(2, message({ watchId: one(1, exactInt) })),
  progress: one(3, empty),
})
export const eventType = { put: 0, delete: 1 } as const
export const event = message({
  type: one(1, int),
  kv: one(2, keyValue),
  prevKv: one(3, keyValue),
})
export const watchResponse = message({
  header,
  watchId: one(2, int),
  created: one(3, bool),
  canceled: one(4, bool),
  compactRevision: one(5, int),
  cancelReason: one(6, utf8),
  fragment: one(7, bool),
  events: many(11, event),
})

export const statusResponse = message({ header, version: one(2, utf8) })
const memberListResponse = message({ members: many(2, message({ id: one(1, wideInt) })) })
const authenticateRequest = message({ name: one(1, utf8), password: one(2, utf8) })
const authenticateResponse = message({ token: one(2, utf8) })

export type EtcdCompare = Sent<typeof compare>
export type EtcdRangeRequest = Sent<typeof rangeRequest>
export type EtcdRangeResponse = Received<typeof rangeResponse>
export type EtcdEvent = Received<typeof event>
export type EtcdWatchRequest = Sent<typeof watchRequest>
export type EtcdWatchResponse = Received<typeof watchResponse>

export interface Method<Request, Response> {
  readonly path: string
  encode(request: Request): Buffer
  decode(bytes: Uint8Array): Response
}

/** A method as its server sees it. */
export interface ServedMethod<Request, Response> {
  readonly path: string
  decodeRequest(bytes: Uint8Array): Request
  encodeResponse(response: Response): Buffer
}

/** `name` is `Service/Method`. */
export function method<RequestIn, RequestOut, ResponseIn, ResponseOut>(
  name: string,
  request: Message<RequestIn, RequestOut>,
  response: Message<ResponseIn, ResponseOut>,
  packageName = 'etcdserverpb',
): Method<RequestIn, ResponseOut> & ServedMethod<RequestOut, ResponseIn> {
  return {
    path: `/${packageName}.${name}`,
    encode: request.encode,
    decode: response.decode,
    decodeRequest: request.decode,
    encodeResponse: response.encode,
  }
}

export const methods = {
  range: method('KV/Range', rangeRequest, rangeResponse),
  put: method('KV/Put', putRequest, putResponse),
  deleteRange: method('KV/DeleteRange', deleteRequest, deleteResponse),
  txn: method('KV/Txn', txnRequest, txnResponse),
  compact: method('KV/Compact', compactRequest, headerOnly),
  leaseGrant: method('Lease/LeaseGrant', leaseGrantRequest, leaseGrantResponse),
  leaseRevoke: method('Lease/LeaseRevoke', leaseId, headerOnly),
  leaseKeepAlive: method('Lease/LeaseKeepAlive', leaseId, leaseGrantResponse),
  leaseTimeToLive: method('Lease/LeaseTimeToLive', leaseTimeToLiveRequest, leaseTimeToLiveResponse),
  leaseLeases: method('Lease/LeaseLeases', empty, leaseLeasesResponse),
  watch: method('Watch/Watch', watchRequest, watchResponse),
  status: method('Maintenance/Status', empty, statusResponse),
  memberList: method('Cluster/MemberList', empty, memberListResponse),
  authenticate: method('Auth/Authenticate', authenticateRequest, authenticateResponse),
} as const
