<script lang="ts">
  import { untrack } from 'svelte';
  import uPlot from 'uplot';
  import 'uplot/dist/uPlot.min.css';
  import { clock } from '../lib/format';
  import { theme } from '../lib/theme.svelte';

  interface Props {
    label: string;
    /** Ascending; Unix seconds unless the axis is "number". */
    x: number[];
    /** A line has a gap at a null, and continues across an undefined value. */
    series: { label: string; values: (number | null | undefined)[] }[];
    format: (value: number) => string;
    axis?: 'local' | 'utc' | 'number';
    /** The legend's text for a point, where a double is not exact enough. Column 0 is x. */
    exact?: (column: number, index: number) => string;
    /** The shortest range of x to show. */
    span?: number;
    /** The y axis reaches at least this far. */
    top?: number;
    height?: number;
    /** Only the points are known, so they are marked and the lines are dashed. */
    sampled?: boolean;
    /** For marks and the axis "number", if the unit of x is not that of the values. */
    formatX?: (value: number) => string;
    /** Labelled vertical lines at values of x. The legend starts at the first. A shaded one covers all later values. */
    marks?: { x: number; label: string; shaded?: boolean }[];
  }
  const {
    label,
    x,
    series,
    format,
    axis = 'local',
    exact,
    span = 0,
    top = 0,
    height = 150,
    sampled,
    formatX = format,
    marks = [],
  }: Props = $props();

  let box: HTMLElement;
  let width = $state(0);
  let plot = $state.raw<uPlot>();
  let hovered = $state<number | null>();
  const index = $derived(Math.min(hovered ?? (marks.length ? x.indexOf(marks[0].x) : Infinity), x.length - 1));
  const lines = $derived(series.length);
  const colors = 6;
  const colorName = (i: number) => `--series-${i % colors}`;
  /** A line that repeats a color is dashed, and hollow in the legend. */
  const repeatsColor = (i: number) => i >= colors;

  // A canvas does not understand variables or light-dark().
  function color(name: string) {
    box.style.color = `var(${name})`;
    return getComputedStyle(box).color;
  }

  function tick(seconds: number, step: number) {
    const text = new Date(seconds * 1000).toLocaleString('sv-SE', axis === 'utc' ? { timeZone: 'UTC' } : {});
    return step >= 86400 ? text.slice(0, 10) : step >= 3600 ? text.slice(5, 16) : text.slice(11, step < 60 ? 19 : 16);
  }

  function xRange(): uPlot.Range.MinMax {
    const [first = 0, last = 0] = [x.at(0), x.at(-1)];
    return [Math.min(first, last - span), last];
  }

  function yRange(_: uPlot, low: number, high: number): uPlot.Range.MinMax {
    if (low >= 0 && high <= top) return [0, top || 1];
    return uPlot.rangeNum(Math.min(0, low), Math.max(0, high), 0.1, true);
  }

  /** A value between two gaps has no line. */
  const hasLonePoint = (line: number) =>
    series[line]?.values.some((value, i, all) => value != null && all[i - 1] == null && all[i + 1] == null);

  const markHeight = 13;

  /** Each label has a line of its own above the plot, so that close ones do not overlap. */
  function drawMarks(u: uPlot) {
    if (!box) return; // a queued draw may follow the removal
    const { ctx, bbox } = u;
    const pixel = uPlot.pxRatio;
    ctx.save();
    ctx.font = `${11 * pixel}px ${getComputedStyle(box).fontFamily}`;
    ctx.textBaseline = 'top';
    marks.forEach((mark, i) => {
      const [left, top] = [Math.round(u.valToPos(mark.x, 'x', true)), i * markHeight * pixel];
      const side = left > bbox.left + bbox.width / 2 ? -1 : 1;
      ctx.fillStyle = color(i ? '--good' : '--text');
      ctx.textAlign = side > 0 ? 'left' : 'right';
      ctx.fillRect(left, top, pixel, bbox.top + bbox.height - top);
      ctx.fillText(`${mark.label}: ${formatX(mark.x)}`, left + 5 * side * pixel, top);
      if (!mark.shaded) return;
      ctx.globalAlpha = 0.1;
      ctx.fillRect(left, bbox.top, bbox.left + bbox.width - left, bbox.height);
      ctx.globalAlpha = 1;
    });
    ctx.restore();
  }

  function options(): uPlot.Options {
    const common = {
      stroke: color('--muted'),
      font: `11px ${getComputedStyle(box).fontFamily}`,
      ticks: { show: false },
    };
    const ruler = Object.assign(document.createElement('canvas').getContext('2d')!, { font: common.font });
    const widest = (labels: string[]) => Math.ceil(Math.max(0, ...labels.map((text) => ruler.measureText(text).width)));
    let xLabels: string[] = [];
    return {
      width,
      height,
      // A label is centered on its tick, and the last tick can be on the right edge.
      padding: [8 + markHeight * marks.length, () => widest(xLabels) / 2 + 4, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false } },
      hooks: { setCursor: [(u) => (hovered = u.cursor.idx)], draw: [drawMarks] },
      tzDate: axis === 'utc' ? (seconds) => uPlot.tzDate(new Date(seconds * 1000), 'Etc/UTC') : undefined,
      scales: { x: { time: axis !== 'number', range: xRange }, y: { range: yRange } },
      axes: [
        {
          ...common,
          size: 26,
          space: 90,
          grid: { show: false },
          values: (_, ticks, _axis, _space, step) =>
            (xLabels = ticks.map((t) => (axis === 'number' ? formatX(t) : tick(t, step)))),
        },
        {
          ...common,
          size: (_, labels: string[] | null) => Math.max(56, widest(labels ?? []) + 12),
          grid: { stroke: color('--line'), width: 1 },
          values: (_, ticks) => ticks.map((t) => format(t)),
        },
      ],
      series: [
        {},
        ...series.map((_, i) => ({
          stroke: color(colorName(i)),
          width: sampled ? 0.75 : 1.5,
          dash: sampled || repeatsColor(i) ? [3, 3] : undefined,
          points: { show: () => sampled || x.length < 3 || hasLonePoint(i), size: 4, fill: color(colorName(i)) },
        })),
      ],
    };
  }

  $effect(() => {
    void [theme(), lines, axis, marks.length];
    const created = untrack(() => new uPlot(options(), [x, ...series.map((s) => s.values)], box));
    plot = created;
    return () => created.destroy();
  });
  $effect(() => plot?.setData([x, ...series.map((s) => s.values)]));
  $effect(() => plot?.setSize({ width, height }));
</script>

<figure class="pad">
  <div
    class="plot"
    role="img"
    aria-label={label}
    style:height="{height}px"
    bind:this={box}
    bind:clientWidth={width}
  ></div>
  <figcaption class="row">
    {#each series as line, i (i)}
      {const value = $derived(line.values[index])}
      <span class="clip">
        <i class={{ hollow: repeatsColor(i) }} style:color="var({colorName(i)})"></i>
        <span class="muted">{line.label}</span>
        {value == null ? '–' : (exact?.(i + 1, index) ?? format(value))}
      </span>
    {/each}
    {#if index >= 0}<span class="muted at">{exact?.(0, index) ?? clock(x[index] * 1000)}</span>{/if}
  </figcaption>
</figure>

<style>
  .plot {
    overflow: hidden;
  }
  figcaption {
    gap: 2px 14px;
    margin-top: 4px;
    font-size: 12px;
  }
  i {
    display: inline-block;
    width: 8px;
    height: 8px;
    margin-right: 2px;
    border-radius: 2px;
    background: currentColor;
  }
  i.hollow {
    border: 1.5px solid;
    background: none;
  }
  .at {
    margin-left: auto;
  }
</style>
