import type { NodeClient } from 'althing/engines'
import { Child } from './child.ts'

/** What an application may do. */
export interface Permissions {
  /** As `althing access role grant --block` takes them. */
  readonly blocks: readonly string[]
  /** Prefixes of its own keys, in ASCII. */
  readonly prefixes?: readonly string[]
  readonly group?: string
}

export interface Login {
  readonly token: string
  /** The client secret and the token. */
  readonly env: Readonly<Record<string, string>>
}

interface Nodes {
  readonly url: string
  leader(): Promise<{ connect(): Promise<NodeClient> }>
}

/** The users and roles of a test's cluster. */
export class ClusterAccess {
  readonly root: Login
  readonly #nodes: Nodes
  readonly #secret: string
  /** By the arguments that granted them. Sharing them saves starting the command again. */
  readonly #blockRoles = new Map<string, Promise<string>>()
  #roles = 0

  static async enable(nodes: Nodes, clientSecret: string): Promise<ClusterAccess> {
    return new ClusterAccess(nodes, clientSecret, await operate(nodes, 'access.enable', null))
  }

  private constructor(nodes: Nodes, secret: string, enabled: unknown) {
    this.#nodes = nodes
    this.#secret = secret
    this.root = this.#loginFrom(enabled)
  }

  /** Adds a user with exactly these permissions. */
  async addApplication({ blocks, prefixes = [], group }: Permissions): Promise<Login> {
    const name = await this.#addRole()
    for (const key of prefixes) {
      const grant = { rights: ['read', 'write', 'lease'], key, end: endOf(key), group }
      await operate(this.#nodes, 'access.role.grant', { name, grant })
    }
    const roles = [name]
    if (blocks.length > 0) {
      const args = ['--block', blocks.join(','), ...(group === undefined ? [] : ['--group', group])]
      const role = this.#blockRoles.get(String(args)) ?? this.#addBlockRole(args)
      this.#blockRoles.set(String(args), role)
      roles.push(await role)
    }
    await operate(this.#nodes, 'access.user.add', { name, roles })
    return this.#loginFrom(await operate(this.#nodes, 'access.token.create', { user: name }))
  }

  async #addRole(): Promise<string> {
    const name = `app-${++this.#roles}`
    await operate(this.#nodes, 'access.role.add', { name })
    return name
  }

  async #addBlockRole(args: readonly string[]): Promise<string> {
    const name = await this.#addRole()
    const { env } = this.root
    const grant = Child.command(['access', 'role', 'grant', name, ...args, '--url', this.#nodes.url], { env })
    if ((await grant.ended).code !== 0) throw new Error(grant.errors)
    return name
  }

  #loginFrom(answer: unknown): Login {
    const { token } = answer as { readonly token: string }
    return { token, env: { ALTHING_SECRET: this.#secret, ALTHING_TOKEN: token } }
  }
}

function endOf(prefix: string): string {
  return prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1)
}

async function operate(nodes: Nodes, ...call: Parameters<NodeClient['operate']>): Promise<unknown> {
  const client = await (await nodes.leader()).connect()
  try {
    return await client.operate(...call)
  } finally {
    client.close()
  }
}
