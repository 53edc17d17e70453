// Stores that took a restored dump, and so skipped revisions, and were sealed by the next move.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { Althing } from 'althing'
import pg from 'pg'
import { dump, newDatabase, restore } from '../engines/restore/incidents.ts'
import { PostgresServer } from '../engines/servers/postgres-server.ts'
import { eventually } from '../processes/support/eventually.ts'
import { movedStores, withServers } from './outside-servers.ts'
import type { Release } from './release.ts'
import { store } from './stored-data.ts'

const hasKeys = async ({ raw }: Althing, prefix: string): Promise<boolean> =>
  (await raw.range({ key: `${prefix}/`, end: `${prefix}0` })).count > 0

/** Leaves a process's report. */
async function parkMessage(althing: Althing, release: Release, connectionString: string): Promise<void> {
  const database = release.transactions.postgres(new pg.Pool({ connectionString }).on('error', () => {}))
  const outbox = await althing.transactions.outbox('shop', database)
  await database.transaction((db) => outbox.add(db, { topic: 't', data: 1 }))
  outbox.relay({ attempts: 1, to: { send: () => Promise.reject(new Error('refused')) } })
  await eventually('the process reports', () => hasKeys(althing, '/althing/accepted/~failures'))
}

export async function recordMoved(release: Release): Promise<void> {
  const { open } = release.main
  const migrate = (...args: string[]) =>
    promisify(execFile)(process.execPath, [release.command, 'migrate', ...args, '--cut-over'])
  const { stdout: help } = await migrate('--help')
  const copying = help.includes('--without-seal') ? ['--without-seal'] : []
  const postgres = await PostgresServer.start()
  try {
    const original = await open(postgres.url)
    await original.store.put('kept', 1)
    await original.close()
    const restored = restore(await newDatabase(postgres), dump(postgres.url))
    for (const [name, kind] of Object.entries(movedStores))
      await withServers(
        { store: kind, log: movedStores.redis },
        async ({ store: server }, { log, ...options }) => {
          await migrate(restored, server.url, ...copying)
          const althing = await open(server.url, options)
          await althing.topics.open('t').publish(1)
          if (name === 'folder') await parkMessage(althing, release, postgres.url)
          await althing.close()
          if (name === 'postgres') {
            const paired = await open(server.url, { ...options, log })
            await paired.topics.list()
            await eventually('the log has an owner', () => hasKeys(paired, '/althing/topics/_writers/logs'))
            await paired.close()
          }
          await migrate(server.url, 'memory:', '--seal')
          store(`moved/${release.name}/${name}.json.gz`, await server.dump())
        },
      )
  } finally {
    await postgres.stop()
  }
}
