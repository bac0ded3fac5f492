// Times, in microseconds: finding them, and writing them.

/** The first place in a sorted array whose value is not below `value`. */
export function search(sorted, value) {
  let low = 0, high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (sorted[middle] < value) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** A length of time, as the sentences say it. */
export function span(us) {
  const [size, unit] = us >= 99500 ? [1e6, "s"] : us >= 1000 ? [1e3, "ms"] : [1, "µs"];
  return `${Number((us / size).toPrecision(2)).toLocaleString("en")} ${unit}`;
}

/** A moment in seconds, with as many digits as a window of this length needs. */
export function moment(us, length) {
  const digits = Math.min(6, Math.max(1, Math.ceil(Math.log10(2e7 / Math.max(1, length)))));
  return `${(us / 1e6).toFixed(digits)} s`;
}

/** Round steps that divide a length into at most so many parts. */
export function ticks(begin, end, most) {
  const rough = (end - begin) / Math.max(1, most), power = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 5, 10].map((n) => n * power).find((n) => n >= rough * 0.999);
  const found = [];
  for (let at = Math.ceil(begin / step) * step; at <= end; at += step) found.push(at);
  return [found, step];
}
