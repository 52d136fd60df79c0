# Draws the charts of docs/benchmarks.md from the files in docs/data. make generate WHAT=figures runs it in the
# root of the repository.
set datafile separator comma
set datafile columnheaders
set border 1 linecolor rgb "#666666"
set tics nomirror scale 0
set grid xtics linecolor rgb "#dddddd" linetype 1
set style fill solid noborder
set key inside center right Left reverse samplen 1.5 opaque

# These colours can be told apart with the common kinds of colour blindness.
grey = "#999999"; orange = "#e69f00"; sky = "#56b4e9"; blue = "#0072b2"; navy = "#003350"

# Each row of a data file is a group of n horizontal bars. This is the centre of bar i.
centre(row, i, n) = row + (i - (n + 1) / 2.0) * 0.8 / n

set terminal svg size 900,620 dynamic font "sans-serif,13" background "white" noenhanced
set output "docs/images/sites.svg"
ways = "plain 'mosquitto bridge' 'packet mode' 'split mode' 'split with 10 s windows'"
colours = grey." ".orange." ".sky." ".blue." ".navy
stats "docs/data/sites.csv" using 2 nooutput
set lmargin 42
set xlabel "MB a month"
set xrange [0:STATS_max * 1.08]
set yrange [STATS_records - 0.5:-0.5]
plot for [i = 1:5] "docs/data/sites.csv" using (0):0:(0):(column(word(ways, i))):(centre($0, i - 0.5, 5)):(centre($0, i + 0.5, 5)):yticlabels(1) \
		with boxxyerror linecolor rgb word(colours, i) title word(ways, i), \
	for [i = 1:5] "" using (column(word(ways, i))):(centre($0, i, 5)):(strcol(word(ways, i))) with labels left offset 0.3,0 font ",10" notitle

set terminal svg size 820,460 dynamic font "sans-serif,13" background "white" noenhanced
set output "docs/images/feeds.svg"
ways = "'compressing bridge' sheaf '100ms window' '2s window'"
titles = "'bridge, 5 ms window' 'sheaf, 5 ms window' 'sheaf, 100 ms window' 'sheaf, 2 s window'"
colours = orange." ".sky." ".blue." ".navy
set key top right
set lmargin -1
set autoscale
stats "docs/data/feeds.csv" using 2 nooutput
set xlabel "bytes on the link, in percent of plain MQTT"
set xrange [0:*]
set yrange [STATS_records - 0.5:-0.5]
plot for [i = 1:4] "docs/data/feeds.csv" using (0):0:(0):(100 * column(word(ways, i)) / column("plain")):(centre($0, i - 0.5, 4)):(centre($0, i + 0.5, 4)):yticlabels(1) \
	with boxxyerror linecolor rgb word(colours, i) title word(titles, i)
