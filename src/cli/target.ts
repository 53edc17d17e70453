import { withoutCredentials } from '../core/base/url-text.ts'
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { errorText } from '../core/base/error-text.ts'
import { type Guarantee, guarantees, guaranteesIn } from '../core/block/guarantees.ts'
import { invalidArgument, refusal } from '../core/contracts/errors.ts'
import { refuseOlderSetting } from '../core/contracts/retired-setting.ts'
import type { World } from '../core/contracts/world.ts'
import { tlsOf } from '../engines/open/client-security.ts'
import { runningPlaces, urlOf } from '../server/cluster-note.ts'
import { folderOf, quietWorld } from '../engines/open/open-engine.ts'
import { isRefusal } from './refusal.ts'
import { withSlowProgress } from './progress.ts'
import type { Store } from '../core/contracts/store.ts'

/** What every command that talks to a store takes. */
export interface TargetOptions {
  readonly url?: string
  readonly json?: boolean
  readonly accept?: readonly Guarantee[] | undefined
  /** Set by {@link withTargetOptions}: the command can write nothing. */
  readonly onlyReads?: boolean
}

/** A store found without being told which. */
interface Found {
  readonly url: string
  /** Shown to the nodes, so that none of another cluster answers in their place. */
  readonly clusterId?: string
}

/** Where `up`, `demo`, `dev` and `node` keep their data when they are not told: the folders of a project in which a running store is looked for. */
const dataFolders = ['data/up', 'data/demo', 'data/dev', 'data/node']
/** Where the starter and the manual's examples keep a `file:` store. */
const embeddedFolders = ['data/store', 'data']
const usualAddress = '127.0.0.1:7400'

/** These may read from a store that is not this project's. A block's command says so itself, with `onlyReads`. */
const readers: readonly string[] = [
  'get',
  'watch',
  'status',
  'doctor',
  'backup',
  'member list',
  'group list',
  'access status',
  'access audit',
  'access user list',
  'access role list',
  'access token list',
]

export function withTargetOptions(command: Command, onlyReads = readers.includes(nameOf(command))): Command {
  if (onlyReads) command.setOptionValue('onlyReads', true)
  return withAcceptOption(command)
    .option(
      '--url <url>',
      'URL of the store, such as althing://HOST:PORT,HOST:PORT (or $ALTHING_URL; default: the store that runs in this project)',
    )
    .option('--json', 'print JSON')
}

/** These also take several words after `--accept`. Elsewhere that would swallow the command's arguments. */
const acceptsWords = ['lock', 'id new', 'actors add-home']

export function withAcceptOption(command: Command): Command {
  const flag = `--accept <guarantees${acceptsWords.includes(nameOf(command)) ? '...' : ''}>`
  const about = 'run although the store lacks these, such as durable,fencing (or $ALTHING_ACCEPT)'
  const option = new Option(flag, about)
  if (option.variadic) option.choices(guarantees)
  option.argParser((text, earlier?: readonly Guarantee[]) => {
    try {
      return [...(earlier ?? []), ...guaranteesIn('--accept', text)]
    } catch (error) {
      throw new InvalidArgumentError(errorText(error))
    }
  })
  return command.addOption(option)
}

/** With the names of the commands above it, but not that of the program. */
function nameOf(command: Command): string {
  const names: string[] = []
  for (let each = command; each.parent !== null; each = each.parent) names.unshift(each.name())
  return names.join(' ')
}

/** A world for a command: only what is wrong is worth a line. */
export function commandWorld(): World {
  return quietWorld('.', { tls: tlsOf({}) })
}

/** The URL asked for, that of the environment, or that of a store found here, which is then named on stderr. Rejects with `unavailable`. */
export async function targetUrl(world: World, options: TargetOptions): Promise<string> {
  return (await findTarget(world, options)).url
}

async function findTarget(world: World, options: TargetOptions): Promise<Found> {
  const given = options.url ?? process.env['ALTHING_URL']
  if (given !== undefined && given !== '') return { url: given }
  for (const folder of dataFoldersFrom(process.cwd())) {
    const places = await runningPlaces(folder).catch(() => [])
    const [first] = places
    if (first === undefined) continue
    const url = urlOf(places)
    tell(options, `using ${url}, found in ${folder}`)
    return { url, clusterId: first.cluster }
  }
  const url = `althing://${usualAddress}`
  const isThere = await answers(world, usualAddress)
  if (isThere && options.onlyReads === true) {
    tell(options, `no store runs in this project, so this reads from ${url}`)
    return { url }
  }
  for (const folder of dataFoldersFrom(process.cwd(), embeddedFolders)) {
    const store = await throughOwner(`file:${folder}`, world)
    if (store === undefined) continue
    await store.close()
    tell(options, `using file:${folder}, through the process that has it open`)
    return { url: `file:${folder}` }
  }
  throw refusal(
    'unavailable',
    isThere
      ? `no store runs in this project. The one at ${usualAddress} may belong to another project. To write there, add --url ${url}`
      : 'no store runs in this project. Start one with `althing dev` or `althing up`, or name one with --url or ALTHING_URL',
  )
}

/** Of `folder` and those above it, up to the top of the project: the first with a `package.json` or a `.git`. Of `folder` alone where there is none. */
function dataFoldersFrom(folder: string, names = dataFolders): readonly string[] {
  const dataFoldersIn = (project: string): string[] => names.map((name) => join(project, name))
  const projects = [folder]
  let last = folder
  while (!isTop(last)) {
    const above = dirname(last)
    if (above === last) return dataFoldersIn(folder)
    projects.push(above)
    last = above
  }
  return projects.flatMap(dataFoldersIn)
}

function isTop(folder: string): boolean {
  return ['package.json', '.git'].some((name) => existsSync(join(folder, name)))
}

/** For a person: whoever reads JSON may read stderr too. */
function tell({ json }: TargetOptions, text: string): void {
  if (json !== true) process.stderr.write(`althing: ${text}\n`)
}

/** Has something asked of the nodes of a cluster. Says `progress` when it takes longer than a second. */
export function withCluster<T>(
  options: TargetOptions,
  progress: string,
  work: (world: World, url: string) => Promise<T>,
): Promise<T> {
  refuseOlderSetting()
  const world = commandWorld()
  const ask = async (): Promise<T> => work(world, await targetUrl(world, options))
  return withSlowProgress(world.timers, progress, options.json !== true, ask)
}

export async function withOpened<Opened extends { close(): Promise<void> }, T>(
  options: TargetOptions,
  open: (url: string, world: World, found: { clusterId?: string; mustExist?: boolean }) => Promise<Opened>,
  work: (opened: Opened, url: string) => Promise<T>,
): Promise<T> {
  refuseOlderSetting()
  const world = commandWorld()
  const find = async (): Promise<{ opened: Opened; url: string }> => {
    const { url, ...found } = await findTarget(world, options)
    return { opened: await open(url, world, { ...found, mustExist: options.onlyReads }), url }
  }
  const isShown = options.json !== true
  const { opened, url } = await withSlowProgress(world.timers, 'Looking for the store', isShown, find)
  try {
    return await work(opened, url)
  } finally {
    await opened.close()
  }
}

/** `undefined` unless the URL names a folder that a process of this user has open. */
export async function throughOwner(url: string, world: World): Promise<Store | undefined> {
  if (!url.startsWith('file:')) return undefined
  const { connectToOwner } = await import('../engines/local/owner-client.ts')
  return await connectToOwner(world, folderOf(url))
}

/** The addresses of the nodes in an `althing://` URL. Throws `invalid-argument` for that of another engine. */
export function addressesOf(url: string): readonly string[] {
  if (!url.startsWith('althing://'))
    throw invalidArgument(
      'url',
      withoutCredentials(url),
      'the URL of a cluster: althing://HOST:PORT,HOST:PORT. To check another engine, run althing doctor',
    )
  return url
    .slice('althing://'.length)
    .replace(/[/?].*$/, '')
    .split(',')
}

/** A node that refuses the caller is there too: what it says of the refusal is worth more than that nobody answers. */
async function answers(world: World, address: string): Promise<boolean> {
  try {
    const { openNode } = await import('./open-node.ts')
    const client = await openNode(world, address, { timeoutMs: 1_000 })
    await client.status().finally(() => client.close())
    return true
  } catch (error) {
    return isRefusal(error)
  }
}
