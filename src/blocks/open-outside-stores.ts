// Opens stores on Redis, NATS and PostgreSQL with the adapters of all blocks, and migrates PostgreSQL's schema.
import type { Duration } from '../core/base/duration.ts'
import { durationArgument } from '../core/contracts/duration-argument.ts'
import { refusal } from '../core/contracts/errors.ts'
import { pause } from '../core/contracts/waiting.ts'
import { refuseOlderSetting, type RetiredSetting } from '../core/contracts/retired-setting.ts'
import type { World } from '../core/contracts/world.ts'
import { declaredAdapters } from './declared-adapters.ts'
import type { NatsStoreOptions } from '../engines/nats/nats-options.ts'
import type { NatsStore } from '../engines/nats/nats-store.ts'
import { connectNats } from '../engines/nats/open-nats-store.ts'
import type { PostgresClient } from '../engines/postgres/library.ts'
import { pendingSql } from '../engines/postgres/migrate.ts'
import { storeSchema } from '../engines/postgres/migrations.ts'
import {
  connectPostgres,
  type PostgresAccess,
  type PostgresStore,
  type PostgresStoreOptions,
  withPrimary,
} from '../engines/postgres/open-postgres-store.ts'
import type { Place } from '../engines/postgres/place.ts'
import { hasRelation } from '../engines/postgres/sql/catalog.ts'
import { type RedisStore, connectRedis } from '../engines/redis/open-redis-store.ts'
import type { RedisStoreOptions } from '../engines/redis/options.ts'
import { runFormatOf } from './workflows/storage/run-tables.ts'

/**
 * Opens a store in Redis 7 or Valkey, creates it if needed, and detects the server's guarantees.
 * @throws `not-found` if `ioredis` or the database is missing, `incompatible-peer` for an unsupported server
 * or store, `invalid-argument`, `unavailable`, `unauthenticated` or `permission-denied`.
 */
export function openRedisStore(world: World, options: RedisStoreOptions): Promise<RedisStore> {
  return connectRedis(world, options, declaredAdapters())
}

/**
 * Opens a store on NATS JetStream 2.9 or later. It creates any missing streams and loads them into this process.
 * @throws `not-found` if a package is not installed or a missing stream may not be created, and
 * `incompatible-peer` if the server or streams are unsuitable. Other codes are `invalid-argument`,
 * `unavailable`, `unauthenticated`, `permission-denied`, `no-space` and `corrupt`.
 */
export function openNatsStore(world: World, options: NatsStoreOptions): Promise<NatsStore> {
  return connectNats(world, options, declaredAdapters())
}

/**
 * Opens a store in PostgreSQL, creates or migrates its tables, and detects the server's guarantees.
 * @throws `not-found` if `pg` or the database is missing, `incompatible-peer` for an unsupported server or
 * schema, `invalid-argument`, `unavailable`, `unauthenticated` or `permission-denied`.
 */
export function openPostgresStore(world: World, options: PostgresStoreOptions): Promise<PostgresStore> {
  return connectPostgres(world, options, declaredAdapters())
}

/** The pause between attempts. During each, the application's calls queue behind its request for a lock. */
const migrationRetryMs = 10_000

/**
 * Creates or migrates the tables of the store, queues, topics and blobs. Run it with a privileged role if the
 * application's role cannot change the schema. It rejects like {@link openPostgresStore}.
 * That includes the tables of workflows, if the database's encoding is UTF8. It never
 * raises the store's format level.
 *
 * @param wait How long to keep trying while a dump or a long transaction locks the tables, before rejecting
 * with `timeout`. Without it, optional updates are then left out with a warning.
 */
export async function migratePostgres(
  world: World & RetiredSetting,
  options: PostgresStoreOptions,
  wait?: Duration,
): Promise<void> {
  refuseOlderSetting(world.compatibility)
  const endMs = world.clock.monotonicMs() + durationArgument('wait', wait ?? 0)
  const problem = 'could not finish the migration, because a dump or a long transaction has locked the tables'
  while (!(await tryMigration(world, options))) {
    if (wait === undefined)
      return world.logger.log('warn', problem, {
        advice: "pass a time to wait: migratePostgres(world, options, '1h')",
      })
    const leftMs = endMs - world.clock.monotonicMs()
    if (leftMs <= 0) throw refusal('timeout', `${problem}; run it again when that has ended`)
    await pause(world, Math.min(leftMs, migrationRetryMs), undefined, true)
  }
}

/**
 * Returns the SQL that {@link migratePostgres} would run now, as a script for `psql`, and changes nothing. The
 * script is empty if the schema is up to date.
 */
export async function postgresMigrationSql(
  world: World & RetiredSetting,
  options: PostgresStoreOptions,
): Promise<string> {
  refuseOlderSetting(world.compatibility)
  const adapters = declaredAdapters()
  return await withPrimary(world, options, async (client, _, place) => {
    let sql = await pendingSql(client, place, storeSchema)
    for (const block of ['postgresJobSchema', 'postgresLogSchema', 'postgresBlobSchema'] as const)
      if (adapters[block]) sql += await pendingSql(client, place, await adapters[block]())
    if (adapters.postgresRunSchema && (await wantsRunTables(client, place)))
      sql += await pendingSql(client, place, await adapters.postgresRunSchema())
    return sql
  })
}

/** Whether to create the tables of workflow runs. They need UTF8, and exist already at a raised format level. */
async function wantsRunTables(client: PostgresClient, { schema }: Place): Promise<boolean> {
  const text = `select where getdatabaseencoding() = 'UTF8' or ${hasRelation(schema, 'run_migrations')}`
  return (await client.query({ text })).rows.length > 0
}

/** Migrates once. Returns false if another session's locks blocked an update. */
async function tryMigration(world: World, options: PostgresStoreOptions): Promise<boolean> {
  const migration = { wasBlocked: false }
  const adapters = declaredAdapters()
  const withTables = <T>(open?: (access: PostgresAccess) => T): typeof open =>
    open && ((access) => open({ ...access, needsTables: true }))
  // Turns compaction off, since the application may keep a longer history than the default.
  const store = await connectPostgres(
    world,
    { ...options, migrate: true, keepRevisions: 0, keepMs: 0 },
    {
      ...adapters,
      postgresJobs: withTables(adapters.postgresJobs?.bind(adapters)),
      postgresLog: withTables(adapters.postgresLog?.bind(adapters)),
      postgresBlobs: withTables(adapters.postgresBlobs?.bind(adapters)),
    },
    migration,
  )
  try {
    if (migration.wasBlocked) return false
    await store.openJobs?.()
    await store.openLog?.()
    await store.openBlobs?.()
    if (await withPrimary(world, options, (client, _, place) => wantsRunTables(client, place)))
      await (await runFormatOf(store))?.prepare()
    return !migration.wasBlocked
  } finally {
    await store.close()
  }
}
