import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { AlthingError, isAlthingError } from '../core/contracts/errors.ts'
import { type ConsensusProtocol, isConsensusProtocol } from '../protocols/consensus.ts'
import { lockHolder } from '../world/folder-lock.ts'
import { storeDirectory } from '../engines/open/data-folder.ts'
import { consoleAddress } from './http/access/console-token.ts'
import { keptConsoleToken } from './kept-console-token.ts'

/** A node that runs, or ran, on this machine. */
export interface NodePlace extends EndpointAddresses {
  readonly id: number
  /** `host:port` for clients. */
  readonly address: string
  /** `host:port` of the HTTP API and the console. */
  readonly http?: string
  /** The cluster's id. Absent in notes of earlier versions. */
  readonly cluster?: string
  /** In the note of a local cluster; absent: raft. */
  readonly protocol?: ConsensusProtocol
  /** Where its data are, within the folder of the note (default: `node-ID`). */
  readonly folder?: string
}

/** Lies in a data folder and says where its nodes listen. It outlives them: {@link runningPlaces} tells which still run. */
const noteFile = 'cluster.json'

export function writeNote(dataFolder: string, places: readonly NodePlace[]): void {
  const file = join(dataFolder, noteFile)
  writeFileSync(`${file}.tmp`, `${JSON.stringify(places, undefined, 2)}\n`)
  renameSync(`${file}.tmp`, file)
}

/** `undefined` where there is none. Throws `corrupt`. */
export function readNote(dataFolder: string): readonly NodePlace[] | undefined {
  const file = join(dataFolder, noteFile)
  let text: string
  try {
    text = readFileSync(file, 'utf8')
  } catch {
    return undefined
  }
  let places: unknown
  try {
    places = JSON.parse(text)
  } catch {
    // Reported below, as any other content that is none of ours.
  }
  if (Array.isArray(places) && places.length > 0 && places.every(isPlace)) return places
  throw new AlthingError(
    'corrupt',
    `${file}, which lists the addresses of this cluster's nodes, is malformed`,
  )
}

/** The folder that the node locks while it runs. */
export function storeFolderOf(dataFolder: string, { id, folder = `node-${id}` }: NodePlace): string {
  return join(dataFolder, folder, storeDirectory)
}

/**
 * Those nodes of the note that run now. A node holds the lock of its folder as long as it lives, so neither a note that was left behind nor a stranger on the same
 * port is taken for one.
 */
export async function runningPlaces(dataFolder: string): Promise<readonly NodePlace[]> {
  const places = readNote(dataFolder) ?? []
  const holders = await Promise.all(places.map((place) => lockHolder(storeFolderOf(dataFolder, place))))
  return places.filter((_, i) => holders[i] !== undefined)
}

export function urlOf(places: readonly NodePlace[]): string {
  return `althing://${places.map(({ address }) => address).join(',')}`
}

/** What to say when a folder cannot be used because another process runs on it: also where that one listens. Other errors are given back. */
export function alreadyRuns(dataFolder: string, error: unknown): unknown {
  const pid = isAlthingError(error, 'conflict') ? error.details?.['pid'] : undefined
  if (pid === undefined) return error
  const places = readNote(dataFolder) ?? []
  const http = places.find((place) => place.http !== undefined)?.http
  const store = places.length === 0 ? '' : `: ${urlOf(places)}`
  const console =
    http === undefined ? '' : `, console ${consoleAddress(`http://${http}`, keptConsoleToken(dataFolder))}`
  return new AlthingError(
    'conflict',
    `${dataFolder} is in use by process ${String(pid)}${store}${console}. Stop it first, or choose another folder with --data`,
    { outcome: 'none', cause: error, details: { pid } },
  )
}

function isPlace(value: unknown): value is NodePlace {
  if (typeof value !== 'object' || value === null) return false
  const { id, address, http, cluster, folder, protocol, etcd, zookeeper } = value as Partial<
    Record<keyof NodePlace, unknown>
  >
  const isTextOrAbsent = (text: unknown): boolean => text === undefined || typeof text === 'string'
  return (
    Number.isSafeInteger(id) &&
    typeof address === 'string' &&
    [http, cluster, folder, etcd, zookeeper].every(isTextOrAbsent) &&
    isConsensusProtocol(protocol ?? 'raft')
  )
}

/** `host:port` of each protocol that a node speaks beside its own. */
export interface EndpointAddresses {
  readonly etcd?: string | undefined
  readonly zookeeper?: string | undefined
}
