import { hasFunction } from '../../../../../engines/postgres/sql/catalog.ts'
import { viewFunctions } from '../../../../../engines/postgres/sql/flush-marks.ts'

/** When release 0.4 created the tables of topics, it edited a function of the store. This SQL restores that function. */
export const undoStoreEdit = (schema: string): string =>
  `if ${hasFunction(schema, 'guards_log_staged_events')} then ${viewFunctions(schema)} end if;`
