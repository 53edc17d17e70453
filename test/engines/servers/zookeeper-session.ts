import {
  errorNumbers,
  type OperationName,
  type ReplyOf,
  type RequestOf,
} from '../../../src/interop/zookeeper/records.ts'
import {
  ZooKeeperClient,
  type ZooKeeperClientOptions,
} from '../../../src/interop/zookeeper/zookeeper-client.ts'

type Acl = RequestOf<'create'>['acl']

export const createFlags = { persistent: 0, ephemeral: 1, sequential: 2 } as const
export const openAcl: Acl = [{ perms: 31, scheme: 'world', id: 'anyone' }]

/** A session for tests, with any server that speaks ZooKeeper's protocol. Each refusal rejects. */
export class ZooKeeperSession {
  readonly client: ZooKeeperClient

  private constructor(client: ZooKeeperClient) {
    this.client = client
  }

  static async open(options: ZooKeeperClientOptions): Promise<ZooKeeperSession> {
    return new ZooKeeperSession(await ZooKeeperClient.open(options))
  }

  async ask<Name extends OperationName>(name: Name, request: RequestOf<Name>): Promise<ReplyOf<Name>> {
    const { error, body } = await this.client.call(name, request)
    if (error !== errorNumbers.ok) throw new Error(`${name} failed with ZooKeeper's error ${error}`)
    return body as ReplyOf<Name>
  }

  /** Resolves with the node's path. */
  async create(
    path: string,
    data: string | Uint8Array | null = '',
    flags = 0,
    acl = openAcl,
  ): Promise<string> {
    const bytes = typeof data === 'string' ? Buffer.from(data) : data
    return (await this.ask('create', { path, data: bytes, acl, flags })).path
  }

  async set(path: string, data: string): Promise<void> {
    await this.ask('setData', { path, data: Buffer.from(data), version: -1 })
  }

  async delete(path: string): Promise<void> {
    await this.ask('delete', { path, version: -1 })
  }

  /** All that a client sees of the nodes from `top` down but their zxids, by their paths below it. */
  async dump(top: string, as = ''): Promise<Record<string, unknown>> {
    const [{ data, stat }, { acl }, { children }] = await Promise.all([
      this.ask('getData', { path: top, watch: false }),
      this.ask('getACL', { path: top }),
      this.ask('getChildren', { path: top, watch: false }),
    ])
    const { czxid: _czxid, mzxid: _mzxid, pzxid: _pzxid, ...rest } = stat
    const nodes = { [as || '/']: { data: data && Buffer.from(data).toString('latin1'), acl, ...rest } }
    const below = children.filter((name) => top !== '/' || name !== 'zookeeper')
    for (const each of await Promise.all(
      below.map((name) => this.dump(`${top === '/' ? '' : top}/${name}`, `${as}/${name}`)),
    ))
      Object.assign(nodes, each)
    return nodes
  }
}
