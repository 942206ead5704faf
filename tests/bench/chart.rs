//! Log-log SVG charts.

use std::path::Path;

use plotters::prelude::*;

/// Pixels.
const SIZE: (u32, u32) = (720, 400);
const COLORS: [RGBColor; 7] = [
    RGBColor(0, 114, 178),
    RGBColor(213, 94, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(230, 159, 0),
    RGBColor(86, 180, 233),
    BLACK,
];

/// A line, from left to right.
pub(crate) struct Line {
    pub(crate) name: String,
    pub(crate) points: Vec<(f64, f64)>,
}

/// Draws lines over axes with these names.
pub(crate) fn draw(file: &Path, (across, up): (&str, &str), lines: &[Line]) {
    let points = || lines.iter().flat_map(|line| line.points.iter().copied());
    let least_and_most = |values: &mut dyn Iterator<Item = f64>| {
        values.fold((f64::MAX, 0.0_f64), |(least, most), value| (least.min(value), most.max(value)))
    };
    let (first, last) = least_and_most(&mut points().map(|point| point.0));
    let (least, most) = least_and_most(&mut points().map(|point| point.1));
    let area = SVGBackend::new(file, SIZE).into_drawing_area();
    area.fill(&WHITE).unwrap();
    let mut chart = ChartBuilder::on(&area)
        .margin(16)
        .margin_right(32)
        .x_label_area_size(44)
        .y_label_area_size(72)
        .build_cartesian_2d((first..last).log_scale(), (least / 2.0..most * 2.0).log_scale())
        .unwrap();
    let number = |value: &f64| if *value < 1.0 { format!("{value:.1}") } else { format!("{value:.0}") };
    chart
        .configure_mesh()
        .light_line_style(TRANSPARENT)
        .x_desc(across)
        .y_desc(up)
        .x_label_formatter(&number)
        .y_label_formatter(&number)
        .draw()
        .unwrap();
    for (number, (line, color)) in lines.iter().zip(COLORS.iter().cycle()).enumerate() {
        let points = line.points.iter().copied();
        let style = color.stroke_width(if number < COLORS.len() { 2 } else { 4 });
        chart
            .draw_series(LineSeries::new(points.clone(), style))
            .unwrap()
            .label(&line.name)
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 20, y)], style));
        chart.draw_series(points.map(|point| Circle::new(point, 3, color.filled()))).unwrap();
    }
    chart
        .configure_series_labels()
        .position(SeriesLabelPosition::LowerRight)
        .background_style(WHITE.mix(0.8))
        .border_style(BLACK)
        .draw()
        .unwrap();
    area.present().unwrap();
}
