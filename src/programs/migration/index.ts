/** Moves a store to another engine, or raises its format level. `althing migrate` is built on this. */
export { Migration, type MigrationOptions, type MigrationPlan } from './migration.ts'
export type { MigrationProgress, MigrationReport } from '../../server/migration/cut-over.ts'
export { type UpgradeOptions, type UpgradeReport, type UpgradeStep, upgradeStore } from './upgrade-store.ts'
