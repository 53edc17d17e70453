const typeOf = (name: string): string => (name.includes('(') ? 'regprocedure' : 'regproc')

/**
 * A PL/pgSQL statement that replaces text in an installed function. Released migrations never change, so a patch that needs
 * a small difference edits their functions. Replacing the name makes a copy. It fails if a text is missing.
 */
export function editFunction(
  name: string,
  ...edits: readonly (readonly [from: string, to: string])[]
): string {
  const steps = edits.map(
    ([from, to]) => `
    if strpos(v_code, $e$${from}$e$) = 0 then raise 'the function ${name} is not as Althing installed it'; end if;
    v_code := replace(v_code, $e$${from}$e$, $e$${to}$e$);`,
  )
  return `
  declare v_code text := pg_get_functiondef('${name}'::${typeOf(name)});
  begin${steps.join('')}
    execute v_code;
  end;`
}

/** A SQL condition. Unlike `to_regproc`, it sees what was committed while the transaction waited for a lock. */
export const hasFunction = (schema: string, name: string): string =>
  `exists (select from pg_proc where pronamespace = '${schema}'::regnamespace and proname = '${name}')`

/**
 * Runs PL/pgSQL once, as the owner of `table`, if this role can act as the owner. `sql` must create the function `mark`.
 * Running clients reach the new functions through the old ones, so every role that may use the schema may call them.
 */
export const patchOnce = (
  schema: string,
  table: string,
  mark: string,
  sql: string,
  needs = 'true',
): string => `
do $once$
declare
  v_owner oid := (select relowner from pg_class where oid = '${schema}.${table}'::regclass);
  v_before oid[];
  v_added regprocedure;
begin
  if ${hasFunction(schema, mark)} then return; end if;
  if (pg_has_role(v_owner, 'usage') and ${needs}) is not true then return; end if;
  perform pg_advisory_xact_lock(hashtextextended('${schema}_patch', 0));
  if ${hasFunction(schema, mark)} then return; end if;
  -- Other clients queue behind a request for a table lock, so it must not wait for a dump or a long transaction.
  perform set_config('lock_timeout', '900', true), set_config('search_path', '${schema}, pg_temp', true);
  if pg_get_userbyid(v_owner) <> current_user then perform set_config('role', pg_get_userbyid(v_owner), true); end if;
  v_before := array(select oid from pg_proc where pronamespace = '${schema}'::regnamespace);
  ${sql}
  -- Calls that wait for the patch's locks have plans with old row types. A change of operators resets all cached plans.
  create operator === (function = int4eq, leftarg = int, rightarg = int);
  drop operator === (int, int);
  for v_added in select oid from pg_proc where pronamespace = '${schema}'::regnamespace and proowner = v_owner and oid <> all(v_before) loop
    execute format('grant execute on routine %s to public', v_added);
  end loop;
end $once$;`

/** A SQL condition: an optional function or procedure exists, and this role may call it. */
export const canCall = (schema: string, name: string): string =>
  `has_function_privilege(to_${typeOf(name)}('${schema}.${name}'), 'execute') is true`
