/** The move of a store to another engine; `althing migrate` is made of it. */
export { Migration, type MigrationOptions, type MigrationPlan } from './migration.ts'
export type { MigrationProgress, MigrationReport } from '../../server/migration/cut-over.ts'
export { type UpgradeOptions, type UpgradeReport, type UpgradeStep, upgradeStore } from './upgrade-store.ts'
