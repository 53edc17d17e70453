// Started by `record.mjs`, which says what it is for.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { gzipSync } from 'node:zlib'
import type { Althing } from 'althing'
import { killAllChildren } from '../processes/support/child.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'
import type { Command } from 'commander'
import { common } from './breaks.ts'
import { type Contents, readAll, testMasterKey } from './contents.ts'
import { commandForms } from './command-forms.ts'
import { compactDocument, documentOf } from './http-forms.ts'
import { answersToCalls, answersToCommands, blockCalls, metricsOf } from './node-answers.ts'
import { answersOf, operator, setUp, tokenOf } from './node-contents.ts'
import { done, NodeOfRelease } from './node-of-release.ts'
import { recordedSetUps, singleServer, tableSetUps } from './outside-servers.ts'
import { declarationsOf, reachable } from './public-types.ts'
import { recordFiles } from './record-files.ts'
import { recordKeys } from './record-keys.ts'
import { recordPeerTls } from './record-peer-tls.ts'
import { recordPeers } from './record-peers.ts'
import { recordShards } from './record-shards.ts'
import { recordStreams } from './record-streams.ts'
import { recordTopics } from './record-topics.ts'
import { importPathsOf, loadRelease } from './release.ts'
import { packFolder, store, storeJson, unlessStored, unpackFolder, unreleasedEngines } from './stored-data.ts'
import { recordMoved } from './record-moved.ts'
import { abandon, WorkRecorder } from './work-recorder.ts'

const release = await loadRelease(process.argv[2] ?? '.')
const isUnreleased = process.argv[3] === '--unreleased'
const place = `${isUnreleased ? 'unreleased' : 'releases'}/${release.name}`

const { open, Althing: AlthingOfRelease } = release.main
const { openLocalStore, openNatsStore } = release.engines
const { createNodeWorld, NodeLogger } = release.world
const options = { configKeys: [testMasterKey] }
const recorder = new WorkRecorder(release, place)

/** Most of it in a snapshot, the rest in the log. A small cache puts the keys on disk. */
async function openWithSnapshots(directory: string, cacheBytes?: number): Promise<Althing> {
  const world = createNodeWorld({ dataFolder: directory, logger: new NodeLogger('warn') })
  return new AlthingOfRelease(
    await openLocalStore({ world, directory: 'store', snapshotEntries: 25, cacheBytes }),
    world,
    options,
  )
}

async function recordNode(): Promise<void> {
  const scratch = scratchFolder('node')
  const script = release.command
  const data = join(scratch, 'first')
  const node = await NodeOfRelease.start(script, data)
  const { token } = await done(node.run(['access', 'enable']))
  const password = join(scratch, 'password')
  writeFileSync(password, operator.ALTHING_PASSWORD)
  const addOperator = ['access', 'user', 'add', operator.ALTHING_USER, '--roles', 'root']
  await done(node.run([...addOperator, '--password-file', password], { ALTHING_TOKEN: String(token) }))
  for (const line of setUp) await done(node.run(line.split(' '), operator))
  const clients = { user: operator.ALTHING_USER, password: operator.ALTHING_PASSWORD }
  const althing = await recorder.fill('node', () => open(node.url, { ...options, ...clients }))
  for (const [file, ...flags] of [['node.bak'], ['node-without-blobs.bak', '--without-blobs']] as const) {
    await done(node.run(['backup', join(scratch, file), '--all', ...flags], operator))
    store(`${place}/${file}.gz`, gzipSync(readFileSync(join(scratch, file))))
  }
  const contents = await readAll(althing)
  const answers = await answersOf(node, String(token))
  if (token !== tokenOf('root', answers))
    throw new Error('neutral-machine.mjs no longer sets the secrets of tokens')
  await node.kill()
  abandon(althing)
  const packed = packFolder(data)

  unpackFolder(packed, join(scratch, 'second'))
  const second = await NodeOfRelease.start(script, join(scratch, 'second'))
  const again = await open(second.url, { ...options, ...clients })
  store(`${place}/node.json.gz`, packed)
  storeJson(`${place}/node.contents.json`, common(contents, await readAll(again)) as Contents)
  storeJson(`${place}/node.answers.json`, common(answers, await answersOf(second, token)) as Contents)
  await again.close()
  await second.kill()
}

/** By default NATS gets its first snapshot after 10,000 messages. */
async function openNatsWithSnapshots(url: string): Promise<Althing> {
  const world = createNodeWorld({ dataFolder: scratchFolder('nats'), logger: new NodeLogger('warn') })
  return new AlthingOfRelease(await openNatsStore(world, { url, snapshotMessages: 100 }), world, singleServer)
}

const recordOutsideEngine = (name: string, setUp: (typeof recordedSetUps)[string]): Promise<void> =>
  recorder.recordServers(name, setUp, (url, options, isLast) =>
    name === 'nats' && isLast ? openNatsWithSnapshots(url) : open(url, options),
  )

/** What a release offers and answers, whatever its files are like. */
async function recordInterfaces(): Promise<void> {
  store(`${place}/types.txt.gz`, gzipSync(reachable(declarationsOf(release.checkout))))
  storeJson(`${place}/exports.json`, importPathsOf(release.checkout))
  const program = pathToFileURL(join(release.command, '..', 'program.js'))
  const { createProgram } = (await import(program.href)) as { createProgram(): Promise<Command> }
  storeJson(`${place}/commands.json`, commandForms(await createProgram()))
  const recordings: Contents[][] = []
  for (const folder of [scratchFolder('dev'), scratchFolder('dev')]) {
    const node = await NodeOfRelease.startDev(release.command, folder)
    storeJson(`${place}/openapi.json`, compactDocument(await documentOf(node)))
    const [toCalls, toCommands] = [await answersToCalls(node), await answersToCommands(node)]
    recordings.push([{ ...toCalls, ...(await answersToCalls(node, blockCalls)) }, toCommands])
    storeJson(`${place}/metrics.json`, await metricsOf(node))
    await node.kill()
  }
  const [calls, commands] = common(recordings[0], recordings[1]) as [Contents, Contents]
  storeJson(`${place}/http-answers.json`, calls)
  storeJson(`${place}/command-answers.json`, commands)
}

const folders: Record<string, (directory: string) => Promise<Althing>> = {
  'embedded-log': (directory) => open(`file:${directory}`, options),
  'embedded-snapshot': openWithSnapshots,
  'embedded-disk': (directory) => openWithSnapshots(directory, 4_096),
}

async function recordRelease(): Promise<void> {
  await unlessStored(`peers/${release.name}`, () => recordPeers(release))
  await unlessStored(`peer-tls/${release.name}.json`, () => recordPeerTls(release))
  for (const kind of ['flushed', 'cut-short'] as const)
    await unlessStored(`keys/${release.name}/${kind}.json`, () => recordKeys(release, kind))
  await unlessStored(`${place}/command-answers.json`, recordInterfaces)
  await unlessStored(`topics/${release.name}.json.gz`, () => recordTopics(release))
  await unlessStored(`streams/${release.name}.json.gz`, () => recordStreams(release))
  await unlessStored(`shards/${release.name}`, () => recordShards(release))
  await unlessStored(`files/${release.name}`, () => recordFiles(release))
  for (const [name, openFirst] of Object.entries(folders))
    await unlessStored(`${place}/${name}.contents.json`, () => recorder.recordFolder(name, openFirst))
  await unlessStored(`${place}/node.answers.json`, recordNode)
  for (const [name, setUp] of Object.entries(recordedSetUps))
    await unlessStored(`${place}/${name}.store.json.gz`, () => recordOutsideEngine(name, setUp))
}

await unlessStored(`moved/${release.name}`, () => recordMoved(release))
for (const [name, setUp] of Object.entries(tableSetUps))
  await unlessStored(`${place}/${name}.store.json.gz`, () => recordOutsideEngine(name, setUp))
if (isUnreleased) {
  await unlessStored(`${place}/embedded-log.contents.json`, () =>
    recorder.recordFolder('embedded-log', (directory) => open(`file:${directory}`, options)),
  )
  for (const [name, setUp] of Object.entries(recordedSetUps))
    if (unreleasedEngines.includes(name))
      await unlessStored(`${place}/${name}.store.json.gz`, () => recordOutsideEngine(name, setUp))
} else await recordRelease()
await killAllChildren()
process.exit(0)
