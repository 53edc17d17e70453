create table althing.althing_outbox (
  seq bigserial primary key, id varchar(64) not null, lane varchar(64) not null, message text not null,
  failures integer not null, error text, due_ms bigint not null, unique (due_ms, id)
);
comment on table althing.althing_outbox is 'Placed here by Althing';
insert into althing.althing_outbox values (default, 'a', 'a', '{"id":"a","topic":"mail","data":7}', 5, 'refused', 9007199254740991);
