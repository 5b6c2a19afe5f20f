import { useRemembered } from "../hooks.js";
import { formatNumber, t } from "../i18n.js";

/** Returns a comparison that puts the row with the largest value first. */
export const largest = (value) => (a, b) => value(b) - value(a);

/**
 * A paged table. A column is { label, cell, kind, compare, order }: cell renders a row, and kind is a class from
 * table.css. A column with compare is sortable, largest first unless order is "ascending". Falsy columns are omitted.
 * The field rowKey identifies a row, which keeps its focus and selection across updates. sortedBy is the label of
 * the column that sorts at first. Without it, the rows keep their order. With rememberAs, Back restores the order and
 * the page.
 */
export function Table({ columns, rows, rowKey, truncated, sortedBy, pageSize = 10, rememberAs }) {
  columns = columns.filter(Boolean);
  const [{ sortLabel, requestedPage }, setView] = useRemembered(rememberAs, { sortLabel: sortedBy, requestedPage: 0 });
  const sortColumn = columns.find((column) => column.compare && column.label === sortLabel);
  const sorted = sortColumn ? rows.toSorted(sortColumn.compare) : rows;
  const lastPage = Math.ceil(rows.length / pageSize) - 1;
  const page = Math.min(requestedPage, lastPage);
  const start = page * pageSize;
  const visible = sorted.slice(start, start + pageSize);

  const sortBy = (column) => setView({ sortLabel: column.label, requestedPage: 0 });
  const setPage = (requestedPage) => setView({ sortLabel, requestedPage });

  return (
    <>
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <Header key={column.label} {...column} sorted={column === sortColumn} onSort={() => sortBy(column)} />
            ))}
          </tr>
        </thead>
        <tbody>
          {visible.map((row) => (
            <tr key={row[rowKey]}>
              {columns.map(({ label, kind, cell }) => (
                <td key={label} class={kind} data-label={label}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {lastPage > 0 && (
        <footer class="row">
          <span>{t.range(...[start + 1, start + visible.length, rows.length].map(formatNumber))}</span>
          {truncated && <span>· {t.truncated(formatNumber(rows.length))}</span>}
          <div class="row end">
            <button class="small" aria-disabled={page === 0} onClick={() => setPage(Math.max(0, page - 1))}>
              {t.previous}
            </button>
            <button
              class="small"
              aria-disabled={page === lastPage}
              onClick={() => setPage(Math.min(lastPage, page + 1))}
            >
              {t.next}
            </button>
          </div>
        </footer>
      )}
    </>
  );
}

function Header({ label, kind, compare, order = "descending", sorted, onSort }) {
  if (!compare) return <th class={kind}>{label}</th>;
  return (
    <th class={`sortable ${kind}`} aria-sort={sorted ? order : undefined}>
      <button onClick={onSort}>{label}</button>
    </th>
  );
}
