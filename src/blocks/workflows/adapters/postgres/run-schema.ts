import { functions, type MigrationSeries } from '../../../../engines/postgres/migration-sql.ts'
import { hasFunction, hasRelation } from '../../../../engines/postgres/sql/catalog.ts'
import { jobView } from '../../../queues/adapters/postgres/sql/job-view.ts'
import { committing } from './sql/committing.ts'
import { raising, refusingOlderWrites, repairMark } from './sql/raising.ts'
import { reading } from './sql/reading.ts'
import { tables } from './sql/tables.ts'
import { views } from './sql/views.ts'

const functionsVersion = 2

/** The migrations that create the run tables. Their functions call those of the store and of the jobs. */
export const runSchema: MigrationSeries = {
  table: 'run_migrations',
  migrations: (place) => [
    { name: 'runs, steps, signals and their views', sql: tables + views },
    {
      ...functions(
        place.schema,
        'commit_runs',
        [reading(place), committing(place), raising(place)],
        functionsVersion,
      ),
      isPublic: true,
    },
    {
      name: 'the view of jobs',
      isApplied: hasRelation(place.schema, 'queue_jobs'),
      sql: jobView(place.schema),
      isPublic: true,
    },
    {
      name: 'repairs during an upgrade',
      isApplied: hasFunction(place.schema, 'refuse_older_release', `strpos(prosrc, '${repairMark}') > 0`),
      sql: refusingOlderWrites(place),
    },
  ],
}
