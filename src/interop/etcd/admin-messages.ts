// The gRPC messages of etcd's Lock, Election, Cluster, Maintenance and Auth services, which only our server needs.
// `one(n, type)` is the protobuf field with the number n, and `many` a repeated field. `method` takes a method's
// name,
// its request, its response and, unless that is etcd's main one, its protobuf package.
import {
  bool,
  bytes,
  exactInt,
  int,
  latin1,
  many,
  message,
  one,
  utf8,
} from '../../core/contracts/protobuf.ts'
import { keyValue, method, responseHeader } from '../../engines/etcd/messages.ts'

const header = one(1, responseHeader)
const nothing = message({})
const done = message({ header })

export const lockMethods = {
  lock: method(
    'Lock/Lock',
    message({ name: one(1, latin1), lease: one(2, exactInt) }),
    message({ header, key: one(2, latin1) }),
    'v3lockpb',
  ),
  unlock: method('Lock/Unlock', message({ key: one(1, latin1) }), done, 'v3lockpb'),
}

export const leaderKey = message({
  name: one(1, latin1),
  key: one(2, latin1),
  rev: one(3, int),
  lease: one(4, exactInt),
})
const leaderRequest = message({ name: one(1, latin1) })
const leaderResponse = message({ header, kv: one(2, keyValue) })
const elections = 'v3electionpb'

export const electionMethods = {
  campaign: method(
    'Election/Campaign',
    message({ name: one(1, latin1), lease: one(2, exactInt), value: one(3, bytes) }),
    message({ header, leader: one(2, leaderKey) }),
    elections,
  ),
  proclaim: method(
    'Election/Proclaim',
    message({ leader: one(1, leaderKey), value: one(2, bytes) }),
    done,
    elections,
  ),
  leader: method('Election/Leader', leaderRequest, leaderResponse, elections),
  observe: method('Election/Observe', leaderRequest, leaderResponse, elections),
  resign: method('Election/Resign', message({ leader: one(1, leaderKey) }), done, elections),
}

/** A member's id. etcd allows 64 bits, but here it is the node's id, which fits into a number. */
const id = one(1, int)
export const member = message({
  id,
  name: one(2, utf8),
  peerUrls: many(3, utf8),
  clientUrls: many(4, utf8),
  isLearner: one(5, bool),
})
const members = message({ header, members: many(2, member) })

export const clusterMethods = {
  list: method('Cluster/MemberList', message({ linearizable: one(1, bool) }), members),
  add: method('Cluster/MemberAdd', nothing, done),
  remove: method('Cluster/MemberRemove', message({ id }), members),
  update: method('Cluster/MemberUpdate', message({ id, peerUrls: many(2, utf8) }), members),
  promote: method('Cluster/MemberPromote', message({ id }), members),
}

export const alarmAction = { get: 0, activate: 1, deactivate: 2 } as const
export const alarmType = { none: 0, noSpace: 1 } as const

export const maintenanceMethods = {
  status: method(
    'Maintenance/Status',
    nothing,
    message({
      header,
      version: one(2, utf8),
      dbSize: one(3, int),
      leader: one(4, int),
      raftIndex: one(5, int),
      raftTerm: one(6, int),
      raftAppliedIndex: one(7, int),
      errors: many(8, utf8),
      dbSizeInUse: one(9, int),
      isLearner: one(10, bool),
    }),
  ),
  alarm: method(
    'Maintenance/Alarm',
    message({ action: one(1, int), alarm: one(3, int) }),
    message({ header, alarms: many(2, message({ memberId: one(1, int), alarm: one(2, int) })) }),
  ),
  defragment: method('Maintenance/Defragment', nothing, done),
  hash: method('Maintenance/Hash', nothing, message({ header, hash: one(2, int) })),
  hashKv: method(
    'Maintenance/HashKV',
    message({ revision: one(1, int) }),
    message({ header, hash: one(2, int), compactRevision: one(3, int), hashRevision: one(4, int) }),
  ),
  snapshot: method(
    'Maintenance/Snapshot',
    nothing,
    message({ header, remainingBytes: one(2, int), blob: one(3, bytes) }),
  ),
  moveLeader: method('Maintenance/MoveLeader', message({ id }), done),
}

export const permissionType = { read: 0, write: 1, readWrite: 2 } as const
export const permission = message({ type: one(1, int), key: one(2, latin1), rangeEnd: one(3, latin1) })
const name = one(1, utf8)
const password = one(2, utf8)
const named = message({ name })
const names = message({ header, names: many(2, utf8) })
const userAndRole = message({ name, role: one(2, utf8) })

export const authMethods = {
  enable: method('Auth/AuthEnable', nothing, done),
  disable: method('Auth/AuthDisable', nothing, done),
  status: method(
    'Auth/AuthStatus',
    nothing,
    message({ header, enabled: one(2, bool), authRevision: one(3, int) }),
  ),
  authenticate: method(
    'Auth/Authenticate',
    message({ name, password }),
    message({ header, token: one(2, utf8) }),
  ),
  userAdd: method(
    'Auth/UserAdd',
    message({ name, password, options: one(3, message({ noPassword: one(1, bool) })) }),
    done,
  ),
  userGet: method('Auth/UserGet', named, names),
  userList: method('Auth/UserList', nothing, names),
  userDelete: method('Auth/UserDelete', named, done),
  userChangePassword: method('Auth/UserChangePassword', message({ name, password }), done),
  userGrantRole: method('Auth/UserGrantRole', userAndRole, done),
  userRevokeRole: method('Auth/UserRevokeRole', userAndRole, done),
  roleAdd: method('Auth/RoleAdd', named, done),
  roleGet: method('Auth/RoleGet', named, message({ header, permissions: many(2, permission) })),
  roleList: method('Auth/RoleList', nothing, names),
  roleDelete: method('Auth/RoleDelete', named, done),
  roleGrantPermission: method(
    'Auth/RoleGrantPermission',
    message({ name, permission: one(2, permission) }),
    done,
  ),
  roleRevokePermission: method(
    'Auth/RoleRevokePermission',
    message({ name, key: one(2, latin1), rangeEnd: one(3, latin1) }),
    done,
  ),
}
