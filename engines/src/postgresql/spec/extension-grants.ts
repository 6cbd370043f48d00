// What owners get of an extension's objects, which belong to the superuser. See `grants` of PostgresqlExtension.

/** Lets the owner add coordinate systems. TRIGGER is left out: an update of the extension writes to the table as the superuser. */
export const POSTGIS_GRANTS = `execute format('grant insert, update, delete on %s.spatial_ref_sys to %s with grant option', home, owner);`;

/**
 * pg_cron writes its table as the extension's owner, and runs a job as the role that the row names. A constraint limits that to roles which the
 * writer's login has anyway: the administrator bypasses row security, and can turn triggers off.
 *
 * VACUUM and ANALYZE run a table owner's functions under another login, even the superuser's, in a restricted mode. The trigger refuses writes in that
 * mode, which it recognizes by UNLISTEN being forbidden. pg_cron's functions leave the mode, so they must find no operator of a user.
 */
export const CRON_GRANTS = `
  if not exists (select from pg_constraint where conrelid = 'cron.job'::regclass and conname = 'holdfast_own_role') then
    alter table cron.job add constraint holdfast_own_role check (pg_has_role(session_user, username::name, 'member') and username !~ '^holdfast_');
    create policy holdfast_own_role on cron.job
      using (username in (select rolname::text from pg_roles where pg_has_role(session_user, oid, 'member')));
    create function cron.holdfast_refuse_maintenance() returns trigger language plpgsql as $body$
    begin
      unlisten holdfast_nothing;
      return null;
    exception when insufficient_privilege then
      raise insufficient_privilege using message = 'cron.job cannot be written during maintenance, such as VACUUM, ANALYZE or REFRESH';
    end $body$;
    create trigger holdfast_refuse_maintenance before insert or update on cron.job execute function cron.holdfast_refuse_maintenance();
    alter table cron.job enable always trigger holdfast_refuse_maintenance;
  end if;
  for member in select oid::regprocedure as routine from pg_proc where pronamespace = 'cron'::regnamespace loop
    execute format('alter function %s set search_path = pg_catalog, pg_temp', member.routine);
  end loop;
  execute format('grant usage on schema cron to %s with grant option', owner);
  execute format('grant execute on all functions in schema cron to %s with grant option', owner);
  execute format('grant usage on all sequences in schema cron to %s', owner);
  execute format('grant insert, update on cron.job to %s', owner);`;

/**
 * pg_partman runs with its caller's rights, and keeps its configuration in tables. TRIGGER is left out: an update of the extension writes to them as
 * the superuser. Its few SECURITY DEFINER functions only compute, so they need not stay so.
 */
export const PARTMAN_GRANTS = `
  for it in select type, identity, objid from pg_depend, pg_identify_object(classid, objid, 0) where (refclassid, refobjid, deptype) = (catalog, id, 'e') loop
    if it.type in ('table', 'view') then
      execute format('grant select, insert, update, delete on %s to %s with grant option', it.identity, owners);
    elsif it.type = 'function' and (select prosecdef from pg_proc where oid = it.objid) then
      execute format('alter function %s security invoker', it.identity);
    end if;
  end loop;`;

/** For an extension that has an administrator's consent. Only a superuser can write functions in an untrusted language, so it becomes a trusted one. */
export const ALL_GRANTS = `
  for it in select type, identity, objid from pg_depend, pg_identify_object(classid, objid, 0) where (refclassid, refobjid, deptype) = (catalog, id, 'e') loop
    if it.type = 'language' then
      update pg_language set lanpltrusted = true where oid = it.objid and not lanpltrusted;
      if found then execute format('revoke all on language %s from public', it.identity); end if;
    end if;
    target := case when it.type in ('table', 'view', 'materialized view') then 'table' when it.type in ('function', 'procedure') then 'routine'
      when it.type in ('sequence', 'schema', 'language', 'foreign-data wrapper') then replace(it.type, '-', ' ') end;
    if target is not null then execute format('grant all on %s %s to %s with grant option', target, it.identity, owners); end if;
  end loop;`;

/** These functions demand a superuser before version 1.5, and exchange files in the catalogs. `repack_apply` runs the statements that it is given. */
export const REPACK_GRANTS = `
  for it in select oid::regprocedure as routine from pg_proc where pronamespace = 'repack'::regnamespace and proname ~ '^repack_(apply|swap|drop|index_swap)$' loop
    execute format('alter function %1$s security definer; revoke all on function %1$s from public', it.routine);
  end loop;`;

export const FILE_GRANTS = `execute format('grant pg_read_server_files to %s', owner);`;
