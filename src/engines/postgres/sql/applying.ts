/**
 * The SQL function that applies a batch of commands in one database transaction, in order, each at its own revision.
 *
 * - It locks the row of `meta` until the commit, so revisions become visible in their order.
 * - A batch carries its client's id and a rising number. A retry of the last batch is answered from `sessions`, and
 *   changes nothing. An older batch, delayed in the network, is refused.
 * - An acknowledged batch is on disk, even if the role or the database has `synchronous_commit = off`.
 *
 * `p_commands` is a JSON array of `{type: 'txn', compare, then, else}`, `{type: 'grantLease', ttlMs}` and
 * `{type: 'revokeLease', lease}`. The function returns their replies in the same order, each within `p_budget` bytes.
 */
export function applying(schema: string, channel: string, name: string): string {
  return `
create function ${schema}.${name}(p_client uuid, p_sequence bigint, p_commands jsonb, p_budget bigint) returns jsonb language plpgsql volatile as $$
declare
  v_before ${schema}.meta%rowtype;
  v_meta ${schema}.meta%rowtype;
  v_session ${schema}.sessions%rowtype;
  v_command jsonb;
  v_lease bigint;
  v_reply jsonb;
  v_replies jsonb[] := '{}';
begin
  if current_setting('transaction_isolation') <> 'read committed' then
    raise exception 'althing needs the isolation level read committed, but this transaction has %', current_setting('transaction_isolation')
      using errcode = 'invalid_transaction_state';
  end if;
  if current_setting('synchronous_commit') = 'off' then
    perform set_config('synchronous_commit', 'on', true);
  end if;
  select * into strict v_before from ${schema}.meta for update;
  select * into v_session from ${schema}.sessions where client = p_client;
  if v_session.sequence = p_sequence then return v_session.reply; end if;
  if v_session.sequence > p_sequence then
    raise exception 'batch % of a client came after its batch %', p_sequence, v_session.sequence using errcode = 'object_not_in_prerequisite_state';
  end if;
  v_meta := v_before;
  for v_command in select value from jsonb_array_elements(p_commands) loop
    case v_command->>'type'
      when 'txn' then
        v_reply := ${schema}.apply_txn(v_command, v_meta, p_budget);
        v_meta.revision := coalesce((v_reply->>'revision')::bigint, v_meta.revision);
      when 'grantLease' then
        v_reply := jsonb_build_object('lease', v_meta.next_lease, 'ttlMs', v_command->'ttlMs');
        insert into ${schema}.store_leases values (v_meta.next_lease, (v_command->>'ttlMs')::bigint,
          clock_timestamp() + (v_command->>'ttlMs')::bigint * interval '1 millisecond');
        v_meta.next_lease := v_meta.next_lease + 1;
      when 'revokeLease' then
        v_lease := (v_command->>'lease')::bigint;
        if exists (select 1 from ${schema}.leases where id = v_lease) then
          v_meta.revision := ${schema}.end_leases(array[v_lease], v_meta.revision);
          v_reply := jsonb_build_object('revision', v_meta.revision);
        else
          v_reply := jsonb_build_object('refused', 'lease-not-found', 'lease', v_lease);
        end if;
    end case;
    v_replies := v_replies || v_reply;
  end loop;
  v_reply := to_jsonb(v_replies);
  if v_meta <> v_before then
    update ${schema}.meta set revision = v_meta.revision, next_lease = v_meta.next_lease;
  end if;
  if v_meta.revision > v_before.revision then perform ${schema}.notify_unless_late('${channel}', v_meta.revision::text); end if;
  insert into ${schema}.sessions values (p_client, p_sequence, v_reply, clock_timestamp())
    on conflict (client) do update set sequence = p_sequence, reply = v_reply, used_at = clock_timestamp();
  return v_reply;
end $$;
`
}
