// A read-only session with the ZooKeeper that a migration copies. Paths are relative to the chroot. A missing node
// reads as `undefined`.
import { type AlthingError, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import { isWithin, parentOf } from '../../../blocks/tree/tree-path.ts'
import { addWatchModes, errorNumbers, eventTypes, type ReplyOf, type WireStat } from '../records.ts'
import { type Answer, type WatcherEvent, ZooKeeperClient } from '../zookeeper-client.ts'
import { digestVariable, type SourceSettings } from './source-settings.ts'

/** A node as ZooKeeper shows it. `stat` was read with `data`; `acl` may be newer. */
export type SourceNode = ReplyOf<'getData'> & Pick<ReplyOf<'getACL'>, 'acl'>

const sessionErrors: readonly number[] = [
  errorNumbers.connectionLoss,
  errorNumbers.sessionExpired,
  errorNumbers.sessionMoved,
]

export class SourceSession {
  readonly #client: ZooKeeperClient
  readonly #chroot: string

  private constructor(client: ZooKeeperClient, chroot: string) {
    this.#client = client
    this.#chroot = chroot
  }

  /** Connects to the first server that answers, or rejects with `unavailable`. Watches report paths to `changed`. */
  static async open(
    world: Pick<World, 'timers'>,
    { addresses, chroot, digest, tls }: SourceSettings,
    changed: (path: string) => void,
  ): Promise<SourceSession> {
    const watched = ({ type, path }: WatcherEvent): void => {
      const below = path.slice(chroot.length) || '/'
      changed(below)
      if (type === eventTypes.created || type === eventTypes.deleted) changed(parentOf(below))
    }
    const failures: string[] = []
    for (const address of addresses) {
      try {
        return new SourceSession(await ZooKeeperClient.open({ world, address, digest, tls, watched }), chroot)
      } catch (error) {
        if (!isAlthingError(error, 'unavailable')) throw error
        failures.push(error.message)
      }
    }
    throw refusal('unavailable', failures.join('; '))
  }

  get lost(): AbortSignal {
    return this.#client.lost
  }

  close(): Promise<void> {
    return this.#client.close()
  }

  /** The path including the chroot, as ZooKeeper's operators know it. */
  fullPath(path: string): string {
    return path === '/' ? this.#chroot || '/' : this.#chroot + path
  }

  /** Whether ZooKeeper keeps this node for itself: its quotas and the list of its servers. */
  isOwn(path: string): boolean {
    return isWithin(this.fullPath(path), '/zookeeper')
  }

  /** Watches the subtree, and returns whether that worked. A server before 3.6 refuses, and disconnects. */
  async watch(path: string): Promise<boolean> {
    const watch = this.#client.call('addWatch', { path: this.fullPath(path), mode: addWatchModes.recursive })
    // The oldest servers ignore a call that they do not know. The answer to the next call then ends the wait.
    const [added] = await Promise.allSettled([watch, this.catchUp()])
    return added.status === 'fulfilled' && added.value.error === errorNumbers.ok
  }

  /** Waits until this server has all that the leader has, and resolves with its zxid. */
  async catchUp(): Promise<number> {
    return (await this.#client.call('sync', { path: '/' })).zxid
  }

  async stat(path: string): Promise<WireStat | undefined> {
    return (await this.#body(path, this.#client.call('exists', { path: this.fullPath(path), watch: false })))
      ?.stat
  }

  async children(path: string): Promise<readonly string[]> {
    const call = this.#client.call('getChildren', { path: this.fullPath(path), watch: false })
    const names = (await this.#body(path, call))?.children ?? []
    const paths = names.map((name) => (path === '/' ? `/${name}` : `${path}/${name}`))
    return paths.filter((each) => !this.isOwn(each))
  }

  async node(path: string): Promise<SourceNode | undefined> {
    const full = this.fullPath(path)
    const [content, permissions] = await Promise.all([
      this.#body(path, this.#client.call('getData', { path: full, watch: false })),
      this.#body(path, this.#client.call('getACL', { path: full })),
    ])
    if (content === undefined || permissions === undefined) return undefined
    // ZooKeeper writes "x" for the hash of a password unless the reader may administer the node.
    if (permissions.acl.some(({ scheme, id }) => scheme === 'digest' && id.endsWith(':x')))
      throw denied(`hides the ACL of ${full}`, full)
    return { ...content, acl: permissions.acl }
  }

  async #body<Body>(path: string, call: Promise<Answer<Body>>): Promise<Body | undefined> {
    const full = this.fullPath(path)
    const { error, body } = await call.catch((lost: AlthingError) => {
      // For example, a list of children that is too long. Another connection would fail the same way.
      if (!isAlthingError(lost.cause, 'corrupt')) throw lost
      throw refusal('corrupt', `${full} cannot be read: ${lost.cause.message}`, { path: full })
    })
    if (error === errorNumbers.ok || error === errorNumbers.noNode) return body
    if (error === errorNumbers.noAuth) throw denied(`does not let this user read ${full}`, full)
    if (sessionErrors.includes(error)) await this.close()
    this.lost.throwIfAborted()
    throw refusal('failed', `ZooKeeper rejected a read of ${full} with error code ${error}`, { path: full })
  }
}

function denied(what: string, path: string): AlthingError {
  const advice = `Set $${digestVariable} to USER:PASSWORD of ZooKeeper's superuser, or of a user with the rights read and admin`
  return refusal('permission-denied', `ZooKeeper ${what}. ${advice}`, { path })
}
