import { invalidArgument } from '../../core/contracts/errors.ts'

/** The version of the store's Redis keys. A client refuses a store with another version. */
export const layoutVersion = 1

/** The Redis keys and channels of a store. The keys share a hash tag, so they are in one Cluster slot. */
export interface Place {
  readonly name: string
  /** The store's Redis keys, in the order that the scripts expect. */
  readonly keys: readonly string[]
  /** The subset of `keys` needed to read single keys. */
  readonly keysOfGets: readonly string[]
  /** The pub/sub channel that announces new revisions. */
  readonly channel: string
  /** The pub/sub channel for client broadcasts. */
  readonly broadcasts: string
  /** A scratch key for probing which commands the server allows. */
  readonly tried: string
  /** Returns the key that tracks a client's commands, for deduplication. */
  session(client: string): string
}

export const defaultName = 'althing'

const parts = ['meta', 'index', 'heads', 'data', 'log', 'leases', 'expiry', 'owned', 'epochs', 'marks']

/** Derives the store's keys and channels. Throws `invalid-argument` for a bad name. */
export function placeOf(name: string): Place {
  if (!/^[A-Za-z0-9_.:-]{1,64}$/.test(name))
    throw invalidArgument('prefix', name, 'a name of at most 64 letters, digits and _ . : -')
  const key = (part: string): string => `{${name}}:${part}`
  return {
    name,
    keys: parts.map(key),
    keysOfGets: ['meta', 'heads', 'data'].map(key),
    channel: key('changed'),
    broadcasts: key('broadcasts'),
    tried: key('tried'),
    session: (client) => key(`session:${client}`),
  }
}
