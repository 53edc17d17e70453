// rclone and restic at `althing s3`, whose files are on three of our nodes.
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { open } from 'althing'
import { expect, onTestFinished, test } from 'vitest'
import { isOnPath } from '../../engines/servers/is-on-path.ts'
import { Child } from '../support/child.ts'
import { eventually } from '../support/eventually.ts'
import { timeout } from '../support/node-cluster.ts'
import { scratchFolder } from '../support/scratch-folder.ts'
import { bareEnvironment, startEndpointCluster } from './endpoint-cluster.ts'

const secret = 'a-secret-of-the-tests'

async function startBed() {
  const { cluster, killLeader } = await startEndpointCluster()
  const home = scratchFolder('s3-tools')
  writeFileSync(join(home, 'keys'), `app ${secret}\n`, { mode: 0o600 })
  const endpoint = Child.command([
    's3',
    '--url',
    cluster.url,
    '--keys',
    join(home, 'keys'),
    '--listen',
    '127.0.0.1:0',
  ])
  const origin = `http://${String((await endpoint.event({ event: 'listening' }))['address'])}`
  const remote = {
    type: 's3',
    provider: 'Other',
    endpoint: origin,
    access_key_id: 'app',
    secret_access_key: secret,
  }
  writeFileSync(
    join(home, 'rclone.conf'),
    ['[ours]', ...Object.entries(remote).map((pair) => pair.join(' = '))].join('\n'),
  )
  const env = {
    ...bareEnvironment(home),
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_ACCESS_KEY_ID: 'app',
    AWS_SECRET_ACCESS_KEY: secret,
    RCLONE_CONFIG: 'rclone.conf',
    RESTIC_REPOSITORY: `s3:${origin}/backups`,
    RESTIC_PASSWORD: 'of the test',
  }
  const run = (program: string, ...args: string[]) => {
    const running = promisify(execFile)(program, args, { cwd: home, env })
    onTestFinished(() => void running.child.kill('SIGKILL'))
    return running
  }
  const write = (path: string, bytes: number): void => {
    mkdirSync(dirname(join(home, 'tree', path)), { recursive: true })
    writeFileSync(join(home, 'tree', path), randomBytes(bytes))
  }
  for (let i = 0; i < 150; i++) write(`photos/${i % 7}/é & ${i}.jpg`, i * 100)
  for (const path of ['conf', 'logs/today', `${'deep/'.repeat(40)}down`]) write(path, 10)
  write('film', 24 * 2 ** 20)
  /** Kills our leader once the program has stored something in `bucket`, and before it has ended. */
  const despiteKill = async (bucket: string, running: ReturnType<typeof run>): Promise<void> => {
    const killing = async (): Promise<void> => {
      await using althing = await open(cluster.url, { timeout })
      await eventually('the upload has begun', async () => (await althing.files.usage(bucket)).bytes > 10_000)
      expect(running.child.exitCode).toBeNull()
      await killLeader()
    }
    await Promise.all([running, killing()])
  }
  const expectCopy = (folder: string): void => {
    const filesIn = (top: string) =>
      readdirSync(top, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map((entry) => join(entry.parentPath, entry.name).slice(top.length))
        .sort()
    const [tree, copy] = [join(home, 'tree'), join(home, folder)]
    expect(filesIn(copy)).toEqual(filesIn(tree))
    expect(
      filesIn(tree).filter((path) => !readFileSync(tree + path).equals(readFileSync(copy + path))),
    ).toEqual([])
  }
  return { home, run, write, despiteKill, expectCopy }
}

test('rclone syncs a folder while our leader is killed, and again when files and folders have swapped', async ({
  skip,
}) => {
  skip(!isOnPath('rclone'), 'rclone is not installed')
  const { home, run, write, despiteKill, expectCopy } = await startBed()
  const inParts = ['--s3-upload-cutoff=5M', '--bwlimit=2M']
  await despiteKill('/synced', run('rclone', 'sync', 'tree', 'ours:synced', ...inParts))
  for (const path of ['conf', 'logs', 'photos/3']) rmSync(join(home, 'tree', path), { recursive: true })
  for (const path of ['conf/main', 'logs']) write(path, 20)
  await run('rclone', 'sync', 'tree', 'ours:synced', '--retries=1')
  await run('rclone', 'check', 'tree', 'ours:synced')
  await run('rclone', 'sync', 'ours:synced', 'back')
  expectCopy('back')
})

test('restic backs up while our leader is killed, prunes, checks all data and restores it', async ({
  skip,
}) => {
  skip(!isOnPath('restic'), 'restic is not installed')
  const { run, write, despiteKill, expectCopy } = await startBed()
  await run('restic', 'init')
  await despiteKill(
    '/backups',
    run('restic', 'backup', 'tree', '--pack-size=4', '--limit-upload=1000', '-o', 's3.connections=1'),
  )
  write('film', 2 ** 20)
  await run('restic', 'backup', 'tree')
  await run('restic', 'forget', '--keep-last=1', '--prune')
  expect((await run('restic', 'check', '--read-data')).stdout).toContain('no errors were found')
  await run('restic', 'restore', 'latest', '--target=back')
  expectCopy('back/tree')
})
