// Package chart draws the charts of the performance page as SVG files.
package chart

import (
	"bytes"
	"cmp"
	"fmt"
	"image/color"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"

	"github.com/semserver/semserver/bench/report"
)

// Sizes are in points.
const (
	width       = 560
	margin      = 12
	legendWidth = 170
	fontSize    = 10
)

// The colors are from the palette of Okabe and Ito, which color-blind readers can tell apart.
var (
	blue    = color.RGBA{0x00, 0x72, 0xb2, 0xff}
	gray    = color.RGBA{0xa0, 0xa0, 0xa0, 0xff}
	palette = []color.Color{
		blue,
		color.RGBA{0x56, 0xb4, 0xe9, 0xff},
		color.RGBA{0xd5, 0x5e, 0x00, 0xff},
		color.RGBA{0xe6, 0x9f, 0x00, 0xff},
		color.RGBA{0x00, 0x9e, 0x73, 0xff},
		color.RGBA{0xcc, 0x79, 0xa7, 0xff},
	}
	shapes = []draw.GlyphDrawer{draw.CircleGlyph{}, draw.BoxGlyph{}, draw.PyramidGlyph{}}
)

// Draw writes one file for each chart into dir.
func Draw(charts []report.Chart, dir string) error {
	plot.DefaultFont = font.Font{Typeface: "Liberation", Variant: "Sans"}
	plotter.DefaultFont = plot.DefaultFont
	for _, c := range charts {
		drawChart := lines
		if c.Kind == "bars" {
			drawChart = bars
		}
		canvas, err := drawChart(c)
		if err != nil {
			return fmt.Errorf("draw %s: %w", c.File, err)
		}
		if err := save(canvas, filepath.Join(dir, c.File), c.Digest); err != nil {
			return err
		}
	}
	return nil
}

// newCanvas returns a canvas and its area within the margins. It is white, so that it is legible on a dark page.
func newCanvas(height vg.Length) (*vgsvg.Canvas, draw.Canvas) {
	canvas := vgsvg.New(width, height)
	area := draw.New(canvas)
	area.SetColor(color.White)
	area.Fill(area.Rectangle.Path())
	return canvas, draw.Crop(area, margin, -margin, margin, -margin)
}

func newPlot(c report.Chart) *plot.Plot {
	p := plot.New()
	p.Title.Text = c.Title
	p.Title.Padding = margin
	p.X.Label.Text = c.XLabel
	p.Y.Label.Text = c.YLabel
	p.X.Label.TextStyle.Font.Size = fontSize
	p.Y.Label.TextStyle.Font.Size = fontSize
	return p
}

// bars draws horizontal bars, the longest first. Those of semserver are blue.
func bars(c report.Chart) (*vgsvg.Canvas, error) {
	const rowHeight = 20

	// The first row of a plot is at the bottom.
	slices.SortStableFunc(c.Points, func(a, b report.Point) int { return cmp.Compare(a.Y, b.Y) })

	p := newPlot(c)
	var names []string
	var values plotter.XYLabels
	for row, pt := range c.Points {
		bar, err := plotter.NewBarChart(plotter.Values{pt.Y}, rowHeight*0.7)
		if err != nil {
			return nil, err
		}
		bar.Horizontal = true
		bar.XMin = float64(row)
		bar.LineStyle.Width = 0
		bar.Color = gray
		if strings.HasPrefix(pt.Series, "semserver") {
			bar.Color = blue
		}
		p.Add(bar)

		names = append(names, pt.Series)
		values.XYs = append(values.XYs, plotter.XY{X: pt.Y, Y: float64(row)})
		values.Labels = append(values.Labels, pt.Label)
	}

	labels, err := plotter.NewLabels(values)
	if err != nil {
		return nil, err
	}
	labels.Offset = vg.Point{X: 4, Y: -3}
	p.Add(labels)
	p.NominalY(names...)
	p.HideX()

	canvas, area := newCanvas(vg.Length(rowHeight*len(names) + 5*margin))
	p.Draw(draw.Crop(area, 0, -margin, 0, 0))
	return canvas, nil
}

// lines draws one line per series on logarithmic axes, with the legend on the right.
func lines(c report.Chart) (*vgsvg.Canvas, error) {
	var names []string
	var xTicks plot.ConstantTicks
	series := map[string]plotter.XYs{}
	for _, pt := range c.Points {
		if pt.X <= 0 || pt.Y <= 0 {
			return nil, fmt.Errorf("point %+v is not on a logarithmic scale", pt)
		}
		if series[pt.Series] == nil {
			names = append(names, pt.Series)
		}
		series[pt.Series] = append(series[pt.Series], plotter.XY{X: pt.X, Y: pt.Y})
		if !slices.Contains(xTicks, tick(pt.X)) {
			xTicks = append(xTicks, tick(pt.X))
		}
	}

	p := newPlot(c)
	grid := plotter.NewGrid()
	grid.Vertical.Color = color.Gray{Y: 0xc0}
	grid.Horizontal.Color = color.Gray{Y: 0xc0}
	p.Add(grid)

	legend := plot.NewLegend()
	legend.Top = true
	legend.Left = true
	legend.Padding = 6
	legend.TextStyle.Font.Size = fontSize - 1
	for i, name := range names {
		line, points, err := plotter.NewLinePoints(series[name])
		if err != nil {
			return nil, err
		}
		line.Color = palette[i%len(palette)]
		line.Width = 1.5
		points.Color = line.Color
		points.Shape = shapes[i%len(shapes)]
		p.Add(line, points)
		legend.Add(name, line, points)
	}

	yTicks := logTicks(p.Y.Min, p.Y.Max)
	p.Y.Min = yTicks[0].Value
	p.Y.Max = yTicks[len(yTicks)-1].Value
	p.Y.Tick.Marker = yTicks
	p.Y.Scale = plot.LogScale{}
	p.X.Tick.Marker = xTicks
	p.X.Scale = plot.LogScale{}

	canvas, area := newCanvas(280)
	p.Draw(draw.Crop(area, 0, -legendWidth, 0, 0))
	legend.Draw(draw.Crop(area, area.Size().X-legendWidth+margin, 0, 0, -2*margin))
	return canvas, nil
}

// logTicks returns ticks at 1, 2 and 5 times the powers of ten. The first is below low, and the last is above high.
func logTicks(low, high float64) plot.ConstantTicks {
	var ticks plot.ConstantTicks
	for exponent := int(math.Floor(math.Log10(low))) - 1; ; exponent++ {
		for _, factor := range []float64{1, 2, 5} {
			value := factor * math.Pow10(exponent)
			if value < low {
				ticks = nil
			}
			ticks = append(ticks, tick(value))
			if value > high {
				return ticks
			}
		}
	}
}

func tick(value float64) plot.Tick {
	return plot.Tick{Value: value, Label: humanize.Commaf(math.Round(value*1e6) / 1e6)}
}

var fontFamily = regexp.MustCompile(`font-family:[^;]*`)

func save(canvas *vgsvg.Canvas, path, digest string) error {
	var out bytes.Buffer
	if _, err := canvas.WriteTo(&out); err != nil {
		return fmt.Errorf("encode %s: %w", path, err)
	}
	fmt.Fprintf(&out, "<!-- Data: %s -->\n", digest)

	// Few readers have Liberation Sans. Arial and Helvetica have the same widths.
	svg := fontFamily.ReplaceAll(out.Bytes(), []byte("font-family:Liberation Sans,Arial,Helvetica,sans-serif"))
	return os.WriteFile(path, svg, 0o644)
}
