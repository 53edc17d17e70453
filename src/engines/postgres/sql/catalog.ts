// SQL conditions on a schema. They query the catalogs, which unlike `to_regproc` show what was committed while a
// transaction waited for a lock.

export const hasFunction = (schema: string, name: string, where = 'true'): string =>
  `exists (select from pg_proc where pronamespace = to_regnamespace('${schema}') and proname = '${name}' and ${where})`

export const hasRelation = (schema: string, name: string): string =>
  `exists (select from pg_class where relnamespace = to_regnamespace('${schema}') and relname = '${name}')`

/** Holds if an optional function or procedure exists, and this role may call it. */
export const canCall = (schema: string, name: string): string =>
  `has_function_privilege(to_${name.includes('(') ? 'regprocedure' : 'regproc'}('${schema}.${name}'), 'execute') is true`
