import { withoutCredentials } from '../../../core/base/url-text.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { isPath } from '../../../blocks/tree/tree-path.ts'
import { readInputFile } from '../../../world/input-file.ts'
import { endpointsIn } from '../../../engines/open/cluster-url.ts'
import type { ZooKeeperClientOptions } from '../zookeeper-client.ts'

/** The ZooKeeper that a migration reads, and the credentials that it uses. */
export interface SourceSettings extends Pick<ZooKeeperClientOptions, 'digest' | 'tls'> {
  readonly addresses: readonly string[]
  /** The node that becomes the root; empty for ZooKeeper's own root. */
  readonly chroot: string
  /** The root of the subtree that is migrated, relative to the chroot. */
  readonly top: string
}

type Environment = Readonly<Record<string, string | undefined>>

export const digestVariable = 'ALTHING_ZOOKEEPER_DIGEST'
const tlsVariable = 'ALTHING_ZOOKEEPER_TLS'
const maxPemBytes = 1024 * 1024

/** Parses a `zookeeper://` URL. Secrets come from `env`, because URLs end up in logs. Throws `invalid-argument`. */
export function sourceSettingsOf(url: string, prefix: string | undefined, env: Environment): SourceSettings {
  const [, list, path = '/'] = /^zookeeper:\/\/([^/?#@]+)(\/[^?#@]*)?$/.exec(url) ?? []
  const addresses = endpointsIn(list)
  if (addresses === undefined) {
    const expected = `'zookeeper://HOST:PORT,HOST:PORT', perhaps with '/CHROOT'. A user and password go into $${digestVariable}`
    throw invalidArgument('from', withoutCredentials(url).replace(/\?.*/s, '?***'), expected)
  }
  const chroot = path.replace(/\/$/, '')
  const top = prefix?.replace(/(?<=.)\/$/, '') ?? '/'
  for (const [field, each] of Object.entries({ 'the chroot': chroot || '/', '--prefix': top }))
    if (!isPath(each)) throw invalidArgument(field, each, "the path of a node, such as '/app'")
  const digest = env[digestVariable] || undefined
  if (digest?.includes(':') === false)
    throw invalidArgument(digestVariable, 'without a colon', 'USER:PASSWORD')
  return { addresses, chroot, top, digest, tls: tlsOf(env) }
}

function tlsOf(env: Environment): SourceSettings['tls'] {
  const [ca, cert, key, servername] = ['CA', 'CERT', 'KEY', 'SERVER_NAME'].map(
    (name) => env[`${tlsVariable}_${name}`] || undefined,
  )
  if ((cert === undefined) !== (key === undefined))
    throw invalidArgument(`${tlsVariable}_KEY`, key, `given together with ${tlsVariable}_CERT, or not at all`)
  if ((ca ?? cert ?? servername) === undefined) return undefined
  if (ca === undefined) throw invalidArgument(`${tlsVariable}_CA`, ca, 'the path of a PEM file')
  const read = (file: string | undefined) =>
    file === undefined ? undefined : readInputFile(file, maxPemBytes)
  return { ca: read(ca), cert: read(cert), key: read(key), servername }
}
