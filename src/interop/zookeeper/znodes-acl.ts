// ZooKeeper's access control lists: which are valid, and whom they admit.
import { createHash } from 'node:crypto'
import { BlockList, isIP } from 'node:net'
import { textFromBytes } from '../../core/base/bytes.ts'
import type { AclEntry } from '../../blocks/tree/tree-node.ts'
import { type Identity, ZnodeRefusal } from './znodes-types.ts'

export const permissionBits = { read: 1, write: 2, create: 4, delete: 8, admin: 16 } as const
const allBits = 31
export const openAcl: readonly AclEntry[] = [{ perms: allBits, scheme: 'world', id: 'anyone' }]

/** Returns the identity that `user:password` proves. */
export function digestIdentity(auth: Uint8Array): Identity {
  const [user] = textFromBytes(auth).split(':')
  return { scheme: 'digest', id: `${user}:${createHash('sha1').update(auth).digest('base64')}` }
}

// Returns the ACL to store. The scheme `auth` stands for the identities that the caller has proved, and an open list
// is left out. Throws `invalidAcl`.
export function storedAcl(
  acl: readonly AclEntry[],
  identities: readonly Identity[],
): readonly AclEntry[] | undefined {
  if (acl.length === 1 && isOpen(acl[0])) return undefined
  const distinct = new Map(acl.map((entry) => [`${entry.perms} ${entry.scheme} ${entry.id}`, entry]))
  const entries = [...distinct.values()].flatMap(({ perms, scheme, id }) => {
    if (scheme !== 'auth' && isValid({ scheme, id })) return { perms, scheme, id }
    const proved = scheme === 'auth' ? identities.filter((each) => each.scheme !== 'ip') : []
    if (proved.length === 0) throw new ZnodeRefusal('invalidAcl')
    return proved.map((each) => ({ perms, scheme: each.scheme, id: each.id }))
  })
  if (entries.length === 0) throw new ZnodeRefusal('invalidAcl')
  return entries.length === 1 && isOpen(entries[0]) ? undefined : entries
}

function isOpen(entry: AclEntry | undefined): boolean {
  return entry?.perms === allBits && entry.scheme === 'world' && entry.id === 'anyone'
}

/** Whether the list gives one of `bits` to one of the identities. */
export function admits(
  acl: readonly AclEntry[] | undefined,
  bits: number,
  identities: readonly Identity[],
): boolean {
  if (acl === undefined || acl.length === 0) return true
  const applies = (entry: AclEntry) =>
    entry.scheme === 'world' || identities.some((each) => matches(entry, each))
  return acl.some((entry) => (entry.perms & bits) !== 0 && applies(entry))
}

/** Returns the ACL to show. Only a caller that may change it sees the hashes of passwords. */
export function shownAcl(
  acl: readonly AclEntry[] | undefined,
  identities: readonly Identity[],
): readonly AclEntry[] {
  if (acl === undefined) return openAcl
  if (admits(acl, permissionBits.admin, identities)) return acl
  return acl.map((entry) =>
    entry.scheme === 'digest' ? { ...entry, id: entry.id.replace(/:.*/s, ':x') } : entry,
  )
}

function isValid({ scheme, id }: Identity): boolean {
  if (scheme === 'world') return id === 'anyone'
  if (scheme === 'digest') return /^[^:]*:[^:]+:*$/.test(id)
  if (scheme === 'ip') return subnetOf(id) !== undefined
  return scheme === 'x509' && /^\s*[\w.]+\s*=/.test(id)
}

function matches(entry: AclEntry, { scheme, id }: Identity): boolean {
  if (entry.scheme !== scheme) return false
  if (scheme !== 'ip') return entry.id === id
  return subnetOf(entry.id)?.check(id, isIP(id) === 6 ? 'ipv6' : 'ipv4') === true
}

/** Parses `address` or `address/bits`. */
function subnetOf(id: string): BlockList | undefined {
  const [, address = '', bits] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(id) ?? []
  const family = isIP(address)
  const maxBits = family === 6 ? 128 : 32
  if (family === 0 || Number(bits ?? 0) > maxBits) return undefined
  const subnet = new BlockList()
  subnet.addSubnet(address, Number(bits ?? maxBits), family === 6 ? 'ipv6' : 'ipv4')
  return subnet
}
