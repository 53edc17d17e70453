// etcd's Auth service. Its users, roles and permissions are those of Althing's own access control. Each change is
// passed to one of the cluster's operator calls, such as `access.user.add`, whose errors are mapped to etcd's.
import type { Grant, Right } from '../../cluster/access/grants.ts'
import {
  type RoleRecord,
  rolesPrefix,
  rootRole,
  settingsKey,
  type UserRecord,
  usersPrefix,
} from '../../cluster/access/records.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { Received, Sent } from '../../core/contracts/protobuf.ts'
import type { KeyRange } from '../../core/contracts/store.ts'
import type { ServedMethod } from '../../engines/etcd/messages.ts'
import type { Plain } from '../../cluster/operating/operator-calls.ts'
import { SystemStore } from '../../cluster/node/system-store.ts'
import { authMethods as methods, type permission, permissionType } from './admin-messages.ts'
import type { EtcdCall, ResponseHeader } from './etcd-call.ts'
import type { EtcdCallers } from './etcd-callers.ts'
import { etcdError, type Refusal } from './etcd-status.ts'
import { Operator } from './operator.ts'
import { keyRangeOf } from './ranges.ts'
import { type Handler, unary } from './service.ts'

const rootUser = 'root'

/** etcd lets every user have leases. They are useful only with keys, so that permission comes with `write`. */
const rightsByType: Readonly<Record<number, readonly Right[]>> = {
  [permissionType.read]: ['read'],
  [permissionType.write]: ['write', 'lease'],
  [permissionType.readWrite]: ['read', 'write', 'lease'],
}

export function authService(callers: EtcdCallers): readonly Handler[] {
  return [
    unary(
      methods.authenticate,
      async ({ name, password }, call) => {
        const token = await callers.signIn(name, password, call.grpc.origin)
        return { header: call.header(), token }
      },
      { isPublic: true },
    ),
    unary(methods.status, async (_, call) => {
      const { access } = call.node
      await access.caughtUp()
      const authRevision = recordsOf(call).get(settingsKey)?.modRevision
      return { header: call.header(), enabled: access.isEnabled, authRevision }
    }),
    change(methods.enable, 'access.enable', async (_, operator, call) => {
      if (call.node.access.isEnabled) return
      const root = recordsOf(call).get<UserRecord>(usersPrefix + rootUser)?.value
      if (root === undefined) throw etcdError('rootUserMissing')
      if (!root.roles.includes(rootRole)) throw etcdError('rootRoleMissing')
      await operator.operate('access.enableForUsers', null)
    }),
    change(methods.disable, 'access.disable', (_, operator) => operator.operate('access.disable', null)),
    ...userHandlers,
    ...roleHandlers,
  ]
}

const removalErrors = (missing: Refusal) =>
  ({ 'not-found': missing, conflict: 'invalidAuthManagement' }) as const

const userHandlers: readonly Handler[] = [
  change(methods.userAdd, 'access.user.add', ({ name, password, options }, operator) => {
    if (name === '') throw etcdError('userEmpty')
    const proof = options?.noPassword === true ? { allowsCertificate: true } : { password }
    return operator.operate('access.user.add', { name, ...proof }, { conflict: 'userExists' })
  }),
  unary(methods.userGet, async ({ name }, call) => {
    await Operator.admit(call, 'access.user.list')
    return { header: call.header(), names: requireUser(call, name).roles.toSorted() }
  }),
  unary(methods.userList, async (_, call) => {
    await Operator.admit(call, 'access.user.list')
    return { header: call.header(), names: namesUnder(call, usersPrefix) }
  }),
  change(methods.userDelete, 'access.user.remove', ({ name }, operator, call) => {
    requireUser(call, name)
    if (name === rootUser) refuseIfAuthEnabled(call)
    return operator.operate('access.user.remove', { name }, removalErrors('userNotFound'))
  }),
  change(methods.userChangePassword, 'access.user.password', ({ name, password }, operator, call) => {
    requireUser(call, name)
    return operator.operate('access.user.password', { name, password }, { 'not-found': 'userNotFound' })
  }),
  change(methods.userGrantRole, 'access.user.grant', ({ name, role }, operator, call) => {
    requireUser(call, name)
    requireRole(call, role)
    return operator.operate('access.user.grant', { name, role }, { 'not-found': 'roleNotFound' })
  }),
  change(methods.userRevokeRole, 'access.user.revoke', ({ name, role }, operator, call) => {
    if (!requireUser(call, name).roles.includes(role)) throw etcdError('roleNotGranted')
    if (name === rootUser && role === rootRole) refuseIfAuthEnabled(call)
    return operator.operate('access.user.revoke', { name, role }, removalErrors('roleNotGranted'))
  }),
]

/** Scripts for etcd add the role `root` and grant it keys. Here it is built in, so those calls are skipped. */
const roleHandlers: readonly Handler[] = [
  change(methods.roleAdd, 'access.role.add', async ({ name }, operator) => {
    if (name === '') throw etcdError('roleEmpty')
    if (name !== rootRole) await operator.operate('access.role.add', { name }, { conflict: 'roleExists' })
  }),
  unary(methods.roleGet, async ({ name }, call) => {
    await Operator.admit(call, 'access.role.list')
    const grants = requireRole(call, name).toSorted((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0))
    return { header: call.header(), permissions: grants.flatMap(permissionsOf) }
  }),
  unary(methods.roleList, async (_, call) => {
    await Operator.admit(call, 'access.role.list')
    return { header: call.header(), names: namesUnder(call, rolesPrefix) }
  }),
  change(methods.roleDelete, 'access.role.remove', ({ name }, operator, call) => {
    requireRole(call, name)
    return operator.operate('access.role.remove', { name }, removalErrors('roleNotFound'))
  }),
  change(methods.roleGrantPermission, 'access.role.grant', async ({ name, permission }, operator, call) => {
    requireRole(call, name)
    const grant = grantOf(permission) as unknown as Plain
    if (name !== rootRole)
      await operator.operate('access.role.grant', { name, grant }, { 'not-found': 'roleNotFound' })
  }),
  change(methods.roleRevokePermission, 'access.role.revoke', ({ name, ...requested }, operator, call) => {
    const { key, end } = grantedRangeOf(requested)
    // A grant that was made with Althing's own API may begin at the zero byte.
    const grant = requireRole(call, name).find(
      (each) =>
        each.group === undefined && each.end === end && (each.key === key || each.key === requested.key),
    )
    if (grant === undefined) throw etcdError('permissionNotGranted')
    const argument = { name, grant: { key: grant.key, ...(end !== undefined && { end }) } }
    return operator.operate('access.role.revoke', argument, removalErrors('permissionNotGranted'))
  }),
]

/** Builds the handler for an admin's change. It answers once this node has the change, so the next request sees it. */
function change<Request>(
  method: ServedMethod<Request, { readonly header?: ResponseHeader }>,
  auditName: string,
  make: (request: Request, operator: Operator, call: EtcdCall) => Promise<unknown>,
): Handler {
  return unary(method, async (request, call) => {
    await make(request, await Operator.admit(call, auditName), call)
    // The change is committed, even if this node cannot catch up now.
    await call.node.access.caughtUp().catch(() => {})
    return { header: call.header() }
  })
}

/** The users, roles and settings in this node's replica. */
function recordsOf(call: EtcdCall): SystemStore {
  return new SystemStore(call.node.host)
}

function namesUnder(call: EtcdCall, prefix: string): string[] {
  return recordsOf(call)
    .list(prefix)
    .map(({ key }) => key.slice(prefix.length))
}

/** Returns a user's record. Throws if there is no such user. */
function requireUser(call: EtcdCall, name: string): UserRecord {
  const user = recordsOf(call).get<UserRecord>(usersPrefix + name)
  if (user === undefined) throw etcdError('userNotFound')
  return user.value
}

/** Returns a role's grants. Throws if there is no such role. */
function requireRole(call: EtcdCall, role: string): readonly Grant[] {
  if (role === rootRole) return [{ rights: ['read', 'write'], key: '', end: null }]
  const record = recordsOf(call).get<RoleRecord>(rolesPrefix + role)
  if (record === undefined) throw etcdError('roleNotFound')
  return record.value.grants
}

function refuseIfAuthEnabled(call: EtcdCall): void {
  if (call.node.access.isEnabled) throw etcdError('invalidAuthManagement')
}

function grantOf(requested: Received<typeof permission> | undefined): Grant {
  if (requested === undefined) throw etcdError('permissionNotGiven')
  const rights = rightsByType[requested.type]
  if (rights === undefined) throw invalidArgument('permType', requested.type, 'READ, WRITE or READWRITE')
  const range = grantedRangeOf(requested)
  const isEmpty = range.end === undefined ? range.key === '' : range.end !== null && range.end <= range.key
  if (isEmpty) throw etcdError('invalidAuthManagement')
  return { rights, ...range }
}

/** Converts a permission's range. etcd has no empty key, so its ranges from the start begin at the zero byte. */
function grantedRangeOf(requested: { readonly key: string; readonly rangeEnd: string }): KeyRange {
  const range = keyRangeOf(requested)
  return range.key === '\0' && range.end !== undefined ? { ...range, key: '' } : range
}

/** Converts a grant to etcd's form. A grant that says nothing about the default store's keys gives none. */
function permissionsOf({ rights, key, end, group }: Grant): Sent<typeof permission>[] {
  const reads = rights.includes('read')
  const writes = rights.includes('write')
  if ((group !== undefined && group !== '*') || !(reads || writes)) return []
  const writeType = reads ? permissionType.readWrite : permissionType.write
  const type = writes ? writeType : permissionType.read
  return [{ type, key: key === '' ? '\0' : key, rangeEnd: end === null ? '\0' : end }]
}
