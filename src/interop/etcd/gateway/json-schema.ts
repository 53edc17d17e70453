// The messages of etcd's v3 API, as its JSON gateway spells them. A field is `name:type`, and a list `name:type[]`.
// Fields are numbered in order, unless one says `name:type=N`.
export const enums: Readonly<Record<string, readonly string[]>> = {
  SortOrder: ['NONE', 'ASCEND', 'DESCEND'],
  SortTarget: ['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE'],
  CompareResult: ['EQUAL', 'GREATER', 'LESS', 'NOT_EQUAL'],
  CompareTarget: ['VERSION', 'CREATE', 'MOD', 'VALUE', 'LEASE'],
  FilterType: ['NOPUT', 'NODELETE'],
  EventType: ['PUT', 'DELETE'],
  AlarmAction: ['GET', 'ACTIVATE', 'DEACTIVATE'],
  AlarmType: ['NONE', 'NOSPACE', 'CORRUPT'],
  PermissionType: ['READ', 'WRITE', 'READWRITE'],
}

const header = 'header:Header'
const range = 'key:bytes range_end:bytes'

/** The message types that fields refer to. */
export const messages: Readonly<Record<string, string>> = {
  Header: 'cluster_id:uint64 member_id:uint64 revision:int64 raft_term:uint64',
  KeyValue: 'key:bytes create_revision:int64 mod_revision:int64 version:int64 value:bytes lease:int64',
  Range: `${range} limit:int64 revision:int64 sort_order:SortOrder sort_target:SortTarget serializable:bool keys_only:bool count_only:bool
    min_mod_revision:int64 max_mod_revision:int64 min_create_revision:int64 max_create_revision:int64`,
  Ranged: `${header} kvs:KeyValue[] more:bool count:int64`,
  Put: 'key:bytes value:bytes lease:int64 prev_kv:bool ignore_value:bool ignore_lease:bool',
  PutDone: `${header} prev_kv:KeyValue`,
  Delete: `${range} prev_kv:bool`,
  Deleted: `${header} deleted:int64 prev_kvs:KeyValue[]`,
  Compare: `result:CompareResult target:CompareTarget key:bytes version:int64 create_revision:int64 mod_revision:int64 value:bytes lease:int64
    range_end:bytes=64`,
  Operation: 'request_range:Range request_put:Put request_delete_range:Delete request_txn:Txn',
  Outcome: 'response_range:Ranged response_put:PutDone response_delete_range:Deleted response_txn:TxnDone',
  Txn: 'compare:Compare[] success:Operation[] failure:Operation[]',
  TxnDone: `${header} succeeded:bool responses:Outcome[]`,
  WatchCreate: `${range} start_revision:int64 progress_notify:bool filters:FilterType[] prev_kv:bool watch_id:int64 fragment:bool`,
  WatchCancel: 'watch_id:int64',
  Nothing: '',
  Event: 'type:EventType kv:KeyValue prev_kv:KeyValue',
  Lease: 'ID:int64',
  Member: 'ID:uint64 name:string peerURLs:string[] clientURLs:string[] isLearner:bool',
  Alarm: 'memberID:uint64 alarm:AlarmType',
  UserOptions: 'no_password:bool',
  Permission: `permType:PermissionType ${range}`,
  LeaderKey: 'name:bytes key:bytes rev:int64 lease:int64',
}

/** The gRPC method, and the fields of its request and response. The default response has only a header. */
export type JsonRoute = readonly [method: string, request: string, response?: string]

const named = (name: string): string => messages[name] ?? ''
const members = `${header} members:Member[]`
const revoke: JsonRoute = ['Lease/LeaseRevoke', 'ID:int64']
const leases: JsonRoute = ['Lease/LeaseLeases', '', `${header} leases:Lease[]`]
const timeToLive: JsonRoute = [
  'Lease/LeaseTimeToLive',
  'ID:int64 keys:bool',
  `${header} ID:int64 TTL:int64 grantedTTL:int64 keys:bytes[]`,
]

/** The gateway's routes, by their path below `/v3/`. */
export const jsonRoutes: Readonly<Record<string, JsonRoute>> = {
  'kv/range': ['KV/Range', named('Range'), named('Ranged')],
  'kv/put': ['KV/Put', named('Put'), named('PutDone')],
  'kv/deleterange': ['KV/DeleteRange', named('Delete'), named('Deleted')],
  'kv/txn': ['KV/Txn', named('Txn'), named('TxnDone')],
  'kv/compaction': ['KV/Compact', 'revision:int64 physical:bool'],
  watch: [
    'Watch/Watch',
    'create_request:WatchCreate cancel_request:WatchCancel progress_request:Nothing',
    `${header} watch_id:int64 created:bool canceled:bool compact_revision:int64 cancel_reason:string fragment:bool events:Event[]=11`,
  ],
  'lease/grant': ['Lease/LeaseGrant', 'TTL:int64 ID:int64', `${header} ID:int64 TTL:int64 error:string`],
  'lease/keepalive': ['Lease/LeaseKeepAlive', 'ID:int64', `${header} ID:int64 TTL:int64`],
  'lease/revoke': revoke,
  'lease/timetolive': timeToLive,
  'lease/leases': leases,
  'kv/lease/revoke': revoke,
  'kv/lease/timetolive': timeToLive,
  'kv/lease/leases': leases,
  'cluster/member/add': ['Cluster/MemberAdd', 'peerURLs:string[] isLearner:bool'],
  'cluster/member/remove': ['Cluster/MemberRemove', 'ID:uint64', members],
  'cluster/member/update': ['Cluster/MemberUpdate', 'ID:uint64 peerURLs:string[]', members],
  'cluster/member/list': ['Cluster/MemberList', 'linearizable:bool', members],
  'cluster/member/promote': ['Cluster/MemberPromote', 'ID:uint64', members],
  'maintenance/alarm': [
    'Maintenance/Alarm',
    'action:AlarmAction memberID:uint64 alarm:AlarmType',
    `${header} alarms:Alarm[]`,
  ],
  'maintenance/status': [
    'Maintenance/Status',
    '',
    `${header} version:string dbSize:int64 leader:uint64 raftIndex:uint64 raftTerm:uint64 raftAppliedIndex:uint64 errors:string[] dbSizeInUse:int64
    isLearner:bool`,
  ],
  'maintenance/defragment': ['Maintenance/Defragment', ''],
  'maintenance/hash': ['Maintenance/Hash', '', `${header} hash:uint32`],
  'maintenance/hashkv': [
    'Maintenance/HashKV',
    'revision:int64',
    `${header} hash:uint32 compact_revision:int64 hash_revision:int64`,
  ],
  'maintenance/snapshot': ['Maintenance/Snapshot', '', `${header} remaining_bytes:uint64 blob:bytes`],
  'maintenance/transfer-leadership': ['Maintenance/MoveLeader', 'targetID:uint64'],
  'maintenance/downgrade': ['Maintenance/Downgrade', ''],
  'auth/enable': ['Auth/AuthEnable', ''],
  'auth/disable': ['Auth/AuthDisable', ''],
  'auth/status': ['Auth/AuthStatus', '', `${header} enabled:bool authRevision:uint64`],
  'auth/authenticate': ['Auth/Authenticate', 'name:string password:string', `${header} token:string`],
  'auth/user/add': ['Auth/UserAdd', 'name:string password:string options:UserOptions'],
  'auth/user/get': ['Auth/UserGet', 'name:string', `${header} roles:string[]`],
  'auth/user/list': ['Auth/UserList', '', `${header} users:string[]`],
  'auth/user/delete': ['Auth/UserDelete', 'name:string'],
  'auth/user/changepw': ['Auth/UserChangePassword', 'name:string password:string'],
  'auth/user/grant': ['Auth/UserGrantRole', 'user:string role:string'],
  'auth/user/revoke': ['Auth/UserRevokeRole', 'name:string role:string'],
  'auth/role/add': ['Auth/RoleAdd', 'name:string'],
  'auth/role/get': ['Auth/RoleGet', 'role:string', `${header} perm:Permission[]`],
  'auth/role/list': ['Auth/RoleList', '', `${header} roles:string[]`],
  'auth/role/delete': ['Auth/RoleDelete', 'role:string'],
  'auth/role/grant': ['Auth/RoleGrantPermission', 'name:string perm:Permission'],
  'auth/role/revoke': ['Auth/RoleRevokePermission', `role:string ${range}`],
  'lock/lock': ['Lock/Lock', 'name:bytes lease:int64', `${header} key:bytes`],
  'lock/unlock': ['Lock/Unlock', 'key:bytes'],
  'election/campaign': [
    'Election/Campaign',
    'name:bytes lease:int64 value:bytes',
    `${header} leader:LeaderKey`,
  ],
  'election/proclaim': ['Election/Proclaim', 'leader:LeaderKey value:bytes'],
  'election/leader': ['Election/Leader', 'name:bytes', `${header} kv:KeyValue`],
  'election/observe': ['Election/Observe', 'name:bytes', `${header} kv:KeyValue`],
  'election/resign': ['Election/Resign', 'leader:LeaderKey'],
}

/** The paths whose responses are streams. Those that say `true` also take a stream of requests. */
export const streams: Readonly<Record<string, boolean>> = {
  watch: true,
  'lease/keepalive': true,
  'maintenance/snapshot': false,
  'election/observe': false,
}
